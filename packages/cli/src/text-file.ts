import { constants } from 'node:buffer'
import { readFileSync, statSync } from 'node:fs'

/** A file cannot be read as text. The message names the file and the cause. */
export class TextFileError extends Error {
  override readonly name = 'TextFileError'
}

/**
 * Reads a text file in UTF-8. The result has no byte-order mark, and its lines end in `\n`.
 *
 * @throws {TextFileError} for a file that is too large, binary, or in another encoding
 */
export function readTextFile(path: string): string {
  const { size } = statSync(path)
  if (size > constants.MAX_STRING_LENGTH) {
    const given = Math.floor(size / 2 ** 20)
    const limit = Math.floor(constants.MAX_STRING_LENGTH / 2 ** 20)
    throw new TextFileError(`${path} is ${given} MiB, but the limit is ${limit} MiB. Split the file.`)
  }
  return decodeText(readFileSync(path), path)
}

/** Decodes the content of a file as {@link readTextFile} does. */
export function decodeText(bytes: Uint8Array, path: string): string {
  if (bytes[0] === 0x1f && bytes[1] === 0x8b) throw new TextFileError(`${path} is compressed. Run gunzip on it first.`)
  const text = decoded(bytes, path).replace(/\r\n?/g, '\n')
  const zero = text.indexOf('\0')
  if (zero === -1) return text
  const cause = 'contains a NUL character: the file is binary, UTF-16, or corrupt'
  throw new TextFileError(`${path}: line ${lineAt(text, zero)} ${cause}. Save it as UTF-8.`)
}

function decoded(bytes: Uint8Array, path: string): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  } catch (cause) {
    throw new TextFileError(`${path} is not UTF-8, but perhaps UTF-16 or Latin-1. Save it as UTF-8.`, { cause })
  }
}

/** The number of the line that contains an offset, from 1. */
function lineAt(text: string, offset: number): number {
  return text.slice(0, offset).split('\n').length
}

/** Reads a JSON file, such as `package.json`. @throws {TextFileError} also for invalid JSON */
export function readJsonFile<T>(path: string): T {
  const text = readTextFile(path)
  try {
    return JSON.parse(text) ?? {}
  } catch (cause) {
    throw new TextFileError(`${path} is not valid JSON: ${(cause as Error).message}`, { cause })
  }
}
