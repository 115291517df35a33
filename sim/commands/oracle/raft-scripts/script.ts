/** One command of a script, and its expected output. */
export interface Block {
  /** Line of the command, from 1. */
  readonly line: number
  readonly command: string
  /** Arguments without a name. */
  readonly words: readonly string[]
  /** `key=value` and `key=(a, b)`. */
  readonly options: ReadonlyMap<string, readonly string[]>
  /** Lines between the command and `----`. */
  readonly input: readonly string[]
  readonly expected: string
}

/**
 * Reads a script of commands and their output: a line with the command, lines of input, `----`, and the output up to an
 * empty line. Output with empty lines stands between two double lines of `----`. Lines with `#` are comments.
 */
export function parseScript(text: string): readonly Block[] {
  const lines = text.split('\n')
  const blocks: Block[] = []
  for (let at = 0; at < lines.length; at++) {
    if (lines[at]!.trim() === '' || lines[at]!.startsWith('#')) continue
    const first = at
    while (at < lines.length && lines[at] !== '----') at++
    if (at === lines.length) throw new SyntaxError(`line ${first + 1}: a command without ----`)
    const [command, ...input] = lines.slice(first, at)
    const isDouble = lines[at + 1] === '----'
    const from = at + (isDouble ? 2 : 1)
    const isEnd = (i: number): boolean => (isDouble ? lines[i] === '----' && lines[i + 1] === '----' : lines[i] === '')
    for (at = from; at < lines.length && !isEnd(at);) at++
    const expected = lines.slice(from, at).join('\n')
    if (isDouble) at++
    blocks.push({ line: first + 1, ...parseCommand(command!), input, expected })
  }
  return blocks
}

function parseCommand(text: string): Pick<Block, 'command' | 'words' | 'options'> {
  const words: string[] = []
  const options = new Map<string, readonly string[]>()
  for (const [, key, list, value, word] of text.matchAll(/([\w-]+)=(?:\(([^)]*)\)|(\S*))|(\S+)/g)) {
    if (key === undefined) words.push(word!)
    else options.set(key, list === undefined ? [value!] : list.split(',').map((part) => part.trim()))
  }
  return { command: words.shift() ?? '', words, options }
}

/** Output for a command that is not supported. */
export function unknownCommand({ command }: Block): string {
  return `no such command: ${command}`
}
