/** The ways in which a class and its base classes keep state outside the properties of an instance. */
export interface ClassTraits {
  readonly hasPrivateFields: boolean
  /** Private methods and accessors hold no state, but throw for a copy of the instance. */
  readonly hasPrivateMethods: boolean
  /** It keeps the older form of a private field: an entry of a `WeakMap`. */
  readonly usesWeakMap: boolean
  /** The engine or an addon implements it. */
  readonly isNative: boolean
  readonly hasAccessors: boolean
}

const NO_TRAITS: ClassTraits = {
  hasPrivateFields: false,
  hasPrivateMethods: false,
  usesWeakMap: false,
  isNative: false,
  hasAccessors: false,
}

// Only the source of a class shows its private members.
const COMMENT_OR_STRING = /\\.|\/\/.*|\/\*[\s\S]*?\*\/|'(\\.|[^\\'\n])*'|"(\\.|[^\\"\n])*"|`(\\[\s\S]|[^\\`])*`/g
/** A declaration begins a statement. One that begins with `static` does not match. */
const PRIVATE_FIELD = /[{};\n][ \t]*#[\p{IDC}$]+(?![\p{IDC}$]|\s*\(| +in\b)/u
const PRIVATE_METHOD = /[{};\n][ \t]*((async|get|set|\*)[ \t]*)*#[\p{IDC}$]+\s*\(/u
/** The helpers that TypeScript, Babel, SWC and esbuild call for private members. */
const COMPILED_FIELD = /[pP]rivate(Field)?(Get|Add)/
const COMPILED_METHOD = /PrivateMethod/
const ENTRY_OF_THIS = /\.get\(this\)/

/** By prototype. */
const knownTraits = /* @__PURE__ */ new WeakMap<object, ClassTraits>()

/** The traits of an object's class. */
export function classTraitsOf(value: object): ClassTraits {
  const prototype: object | null = Object.getPrototypeOf(value)
  // The last prototype is `Object.prototype` of some realm.
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return NO_TRAITS
  if (!knownTraits.has(prototype)) knownTraits.set(prototype, traitsOf(prototype))
  return knownTraits.get(prototype)!
}

function traitsOf(prototype: object): ClassTraits {
  const base = classTraitsOf(prototype)
  const members: Readonly<Record<string, PropertyDescriptor>> = Object.getOwnPropertyDescriptors(prototype)
  const getters = Object.values(members).flatMap(({ get }) => get ?? [])
  const source = sourceOf(members['constructor' as string]?.value)
  // A class with `toJSON` may only memoize in such a map, as the `ObjectId` of MongoDB does.
  const usesWeakMap = ENTRY_OF_THIS.test(getters.map(sourceOf) + ('toJSON' in prototype ? '' : source))
  const code = source.replace(COMMENT_OR_STRING, ' ')
  return {
    hasPrivateFields: base.hasPrivateFields || PRIVATE_FIELD.test(code) || COMPILED_FIELD.test(code),
    hasPrivateMethods: base.hasPrivateMethods || PRIVATE_METHOD.test(code) || COMPILED_METHOD.test(code),
    usesWeakMap: base.usesWeakMap || usesWeakMap,
    isNative: base.isNative || /{\s*\[native code]\s*}$/.test(source),
    hasAccessors: base.hasAccessors || getters.length > 0,
  }
}

function sourceOf(member: unknown): string {
  return typeof member === 'function' ? Function.prototype.toString.call(member) : ''
}

/**
 * Whether an object has state beside its enumerable properties. A getter that computes its value from those is no such state, and an
 * instance of an empty class may be a message by itself.
 */
export function hidesState(value: object): boolean {
  const { hasPrivateFields, usesWeakMap, isNative, hasAccessors } = classTraitsOf(value)
  if (hasPrivateFields || usesWeakMap || isNative) return true
  const { length } = Object.keys(value)
  if (length === 0 && (hasAccessors || nameOf(value) !== 'Object' || answersAll(value))) return true
  return hasAccessors && Reflect.ownKeys(value).length > length
}

/** Whether an array or an error has private fields, which the form of its base class lacks. It then counts as any other instance. */
export function isOpaqueSubclass(value: object): boolean {
  const isSubclass = Array.isArray(value) ? value.constructor !== Array : value instanceof Error
  return isSubclass && classTraitsOf(value).hasPrivateFields
}

/** Whether the class of an object needs more than its properties, so that a copy of those would not work. */
export function hasPrivateMembers(value: object): boolean {
  const { hasPrivateFields, hasPrivateMethods, usesWeakMap } = classTraitsOf(value)
  return hasPrivateFields || hasPrivateMethods || usesWeakMap
}

/** Names an object that hides state. */
export function describeHidden(value: object): string {
  const { name } = Object(value.constructor)
  return `an instance of ${typeof name === 'string' && name !== '' ? name : 'a class'} with hidden state`
}

/** The name of a class of the platform; `Object` for others. */
export function nameOf(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1)
}

const NOBODYS = Symbol('a property that no object has')

/** Whether an object is a proxy that returns a value for any property. */
export function answersAll(value: object): boolean {
  return (value as { readonly [NOBODYS]?: unknown })[NOBODYS] !== undefined
}
