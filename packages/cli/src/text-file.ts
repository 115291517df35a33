import { constants, isUtf8 } from 'node:buffer'
import { readFileSync, statSync } from 'node:fs'

/** A file cannot be read as text. The message names the file and the cause. */
export class TextFileError extends Error {
  override readonly name = 'TextFileError'
}

/**
 * Reads a text file in UTF-8, UTF-16 or Latin-1 (Windows-1252). The result has no byte-order mark, and its lines end in `\n`.
 *
 * @throws {TextFileError} for a file that is too large, binary, or in several encodings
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
  const cause = 'contains a NUL character: the file is binary, UTF-32, corrupt, or only partly UTF-16'
  throw new TextFileError(`${path}: line ${lineAt(text, zero)} ${cause}. Save it as UTF-8.`)
}

function decoded(bytes: Uint8Array, path: string): string {
  const utf16 = utf16Of(bytes)
  if (utf16 !== null) {
    try {
      return new TextDecoder(utf16, { fatal: true }).decode(bytes)
    } catch (cause) {
      throw new TextFileError(`${path} is truncated or contains invalid UTF-16. Save it as UTF-8.`, { cause })
    }
  }
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes)
  if (isUtf8(bytes)) return text.replace(/^\uFEFF/, '')
  // Latin-1 has practically no valid multi-byte sequence. In a mixture, one word would get two spellings.
  if (!/[\u0080-\uFFFC]/.test(text)) return new TextDecoder('windows-1252').decode(bytes)
  const line = lineAt(text, text.indexOf('\uFFFD'))
  throw new TextFileError(
    `${path}: line ${line} is not valid UTF-8, so the file has mixed encodings. Save the file as UTF-8.`,
  )
}

/** Detects UTF-16 by its byte-order mark, or by the zero byte of a first ASCII character. */
export function utf16Of([first, second]: Uint8Array): 'utf-16le' | 'utf-16be' | null {
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  if (first === 0xfe && second === 0xff) return 'utf-16be'
  if (second === undefined || (first === 0) === (second === 0)) return null
  return first === 0 ? 'utf-16be' : 'utf-16le'
}

/** The number of the line that contains an offset, from 1. */
function lineAt(text: string, offset: number): number {
  return text.slice(0, offset).split(/\r\n?|\n/).length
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
