// Compares the exports of the package troupe with its manual.
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from '@typescript/typescript6'

/** A name that an entry point exports. */
export interface Export {
  /** As `troupe/data`. */
  readonly entry: string
  readonly name: string
  /** False for a type, and for a class that is exported with `export type`. */
  readonly isValue: boolean
  /** Whether the signature of a shown name refers to it, directly or through other types. */
  readonly isNeeded: boolean
}

const PAGES = ['README.md', 'docs/*.md', 'docs/{concepts,guides,operate}/*.md', 'examples/*/README.md']
const PROGRAMS = ['examples/*.ts', 'examples/*/**/*.{ts,tsx}', 'packages/cli/templates/**/*.{ts,tsx}']
/** Upgrading names what is gone. The package ships neither the tests of examples nor their tools. */
const NOT_SHOWN = /node_modules|upgrading\.md$|^examples.*(\.test|\.browser|behaviour|leaving)\.ts$/

/** The names that the manual, the examples and the templates import from Troupe, and those that the pages write as code. */
export function shownNames(root: string): ReadonlySet<string> {
  const textsOf = (patterns: string[]): string[] =>
    globSync(patterns, { cwd: root, exclude: (path) => NOT_SHOWN.test(path) }).map((file) =>
      readFileSync(join(root, file), 'utf8'),
    )
  const pages = textsOf(PAGES)
  const imports = [...pages, ...textsOf(PROGRAMS)].flatMap((text) => text.match(/\{[^{}]*\} from 'troupe/g) ?? [])
  const spans = pages.flatMap((page) => page.replace(/^```.*?^```/gms, '').match(/`[^`\n]+`/g) ?? [])
  return new Set([...imports, ...spans].flatMap((code) => code.match(/(?<![.\w])\w+/g) ?? []))
}

/** @param sources the source file of each entry point */
export function exportsOf(sources: ReadonlyMap<string, string>, shown: ReadonlySet<string>): readonly Export[] {
  const program = ts.createProgram([...sources.values()], {
    module: ts.ModuleKind.NodeNext,
    customConditions: ['@troupe/source'],
    allowImportingTsExtensions: true,
    noLib: true,
    types: [],
  })
  const checker = program.getTypeChecker()
  const all = [...sources].flatMap(([entry, file]) => {
    const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!
    return checker.getExportsOfModule(module).map((symbol) => ({ entry, symbol, target: targetOf(checker, symbol) }))
  })
  const needed = new Set(all.filter(({ symbol }) => shown.has(symbol.name)).map(({ target }) => target))
  for (const symbol of needed) for (const type of typesIn(checker, symbol)) needed.add(type)
  return all.map(({ entry, symbol, target }) => ({
    entry,
    name: symbol.name,
    isValue: (target.flags & ts.SymbolFlags.Value) !== 0 && !isTypeOnly(checker, symbol),
    isNeeded: needed.has(target),
  }))
}

function targetOf(checker: ts.TypeChecker, symbol: ts.Symbol): ts.Symbol {
  return symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
}

function isTypeOnly(checker: ts.TypeChecker, symbol: ts.Symbol): boolean {
  if ((symbol.flags & ts.SymbolFlags.Alias) === 0) return false
  if (symbol.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration)) return true
  const next = checker.getImmediateAliasedSymbol(symbol)
  return next !== undefined && isTypeOnly(checker, next)
}

/** The types that the public parts of a declaration name. */
function typesIn(checker: ts.TypeChecker, { declarations = [] }: ts.Symbol): ts.Symbol[] {
  const found: ts.Symbol[] = []
  const visit = (node: ts.Node): void => {
    if (ts.isBlock(node) || isPrivate(node)) return
    const name = nameOfType(node)
    const symbol = name && checker.getSymbolAtLocation(name)
    if (symbol !== undefined) found.push(targetOf(checker, symbol))
    ts.forEachChild(node, visit)
  }
  for (const declaration of declarations)
    if (!declaration.getSourceFile().fileName.includes('node_modules')) visit(declaration)
  return found
}

function nameOfType(node: ts.Node): ts.Node | undefined {
  if (ts.isTypeReferenceNode(node)) return node.typeName
  if (ts.isTypeQueryNode(node)) return node.exprName
  return ts.isExpressionWithTypeArguments(node) ? node.expression : undefined
}

function isPrivate(node: ts.Node): boolean {
  if (!ts.isClassElement(node)) return false
  const isHidden = (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.NonPublicAccessibilityModifier) !== 0
  return isHidden || (node.name !== undefined && ts.isPrivateIdentifier(node.name))
}
