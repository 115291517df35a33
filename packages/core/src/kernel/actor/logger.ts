import { codeOf, describe, read } from '../../host/errors.ts'

/** Writes the log lines of one actor: a message for people, and data that belongs to it. It never throws. */
export interface Logger {
  debug(message: string, data?: unknown): void
  info(message: string, data?: unknown): void
  warn(message: string, data?: unknown): void
  error(message: string, data?: unknown): void
}

/** The levels of log lines, the least important first. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/** Writes the log lines of all actors of a system. */
export type LogSink = (level: LogLevel, path: string, message: string, data?: unknown) => void

/** A logger that takes fields and a message, such as one of pino. */
export type FieldLogger = Readonly<Record<LogLevel, (fields: object, message: string) => void>>

/** Writes log lines to a {@link FieldLogger}, with the fields `system`, `actor`, and `err` for an error or `data`. */
export function fieldSink(system: string, logger: FieldLogger): LogSink {
  return (level, actor, message, data) => {
    const more = data === undefined ? {} : isError(data) ? { err: data } : { data }
    logger[level]({ system, actor, ...more }, message)
  }
}

/**
 * Writes warnings and errors to standard error, one line each with the error's stack and causes below. Ignores the rest.
 *
 * @param wall the time of the wall clock in ms, for the beginning of each line. Default: no time
 */
export function consoleSink(system: string, wall?: () => number): LogSink {
  return (level, path, message, data) => {
    if (level !== 'warn' && level !== 'error') return
    const time = wall === undefined ? '' : `${new Date(wall()).toISOString()} `
    const envelope = oneLine(`${time}[${system}] ${level} ${path} ${message}`)
    if (isError(data)) console.error(`${envelope}\n${stackOf(withCauses(data))}`)
    else console.error(data === undefined ? envelope : `${envelope} ${oneLine(`${JSON.stringify(data, withBigInts)}`)}`)
  }
}

const MAX_CAUSES = 8
/** A cause may hold a whole response. So many characters are printed of its start, and of its end, which has the frames. */
const CAUSE_END_LENGTH = 2_000

/** The stacks of an error and of its causes. Node gives some errors of sockets only a code, and no message. */
function withCauses(error: Error): string {
  const chain = new Set<unknown>([error])
  for (const one of chain) if (chain.size <= MAX_CAUSES) chain.add(read(one, 'cause') ?? error)
  const texts = [...chain].map((one) => {
    const found = read(one, 'stack') ?? read(one, 'message') ?? one
    const text = typeof found === 'string' ? found : describe(one)
    if (one === error) return text
    const code = codeOf(one)
    return endsOf(code === null ? text : `[${code}] ${text}`)
  })
  return texts.join('\ncaused by ')
}

function endsOf(text: string): string {
  if (text.length <= 2 * CAUSE_END_LENGTH) return text
  return `${text.slice(0, CAUSE_END_LENGTH)}...${text.slice(-CAUSE_END_LENGTH)}`
}

/** Includes the errors of another realm. In Jest, those of threads and of Node's own modules are such. */
function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]'
}

/** Escapes control characters, line breaks and direction marks. Strings from clients could forge or hide log lines with them. */
function oneLine(text: string): string {
  return text.replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu, (character) => {
    const code = character.charCodeAt(0).toString(16)
    return `\\u${code.padStart(4, '0')}`
  })
}

/** Indents the further lines of an error's message as its stack frames are, so that none looks like a log line. */
function stackOf(error: unknown): string {
  const lines = String(error instanceof Error ? (error.stack ?? error.message) : error).split('\n')
  return lines.map((line, i) => (i === 0 || line.startsWith('    ') ? '' : '    ') + oneLine(line)).join('\n')
}

function withBigInts(_name: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value
}

/** Catches errors of a sink and writes them to standard error. The log line is lost. Hides the credentials of URLs. */
export function guarded(sink: LogSink): LogSink {
  return (level, path, message, data) => {
    try {
      // JavaScript can pass any value as the message.
      sink(level, path, typeof message === 'string' ? message.replace(/:\/\/[^\s/]*@/g, '://***@') : message, data)
    } catch (error) {
      console.error(`${oneLine(`the logger threw an error while logging "${message}" for ${path}:`)} ${stackOf(error)}`)
    }
  }
}

/** Makes the logger of the actor at `path`. */
export function loggerFor(sink: LogSink, path: string): Logger {
  return {
    debug: (message, data) => sink('debug', path, message, data),
    info: (message, data) => sink('info', path, message, data),
    warn: (message, data) => sink('warn', path, message, data),
    error: (message, data) => sink('error', path, message, data),
  }
}
