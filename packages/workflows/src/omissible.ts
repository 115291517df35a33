/**
 * `T`, whose fields `K` may be left out by the code that makes one, such as a unit test. The code that reads them needs no `?.`.
 *
 * The compiler adds `undefined` to an optional field of a mapped type, unless the field's type mentions `void`. No value is `Omitted`.
 */
export type Omissible<T, K extends keyof T> = Omit<T, K> &
  Partial<Pick<T, K>> & { [Name in keyof Partial<Pick<T, K>>]: T[Name] | Omitted }

// biome-ignore lint/suspicious/noConfusingVoidType: see `Omissible`
type Omitted = void & { readonly omitted: true }
