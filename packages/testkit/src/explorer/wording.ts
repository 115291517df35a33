import type { HistoryEvent } from '../checkers/history.ts'
import { toJson } from '../json.ts'
import type { NemesisOperation } from '../nemesis/nemesis.ts'

/** Describes a nemesis operation: `crash n1`, `partition n1 n2 | n3`. */
export function nemesisWords(operation: NemesisOperation): string {
  switch (operation.op) {
    case 'upgrade':
      return `upgrade ${operation.node} to ${operation.version}`
    case 'mistake':
      return `${operation.kind} on ${operation.node}`
    case 'fuzz':
      return `fuzz ${operation.node} with ${operation.frames} frames`
    case 'partition':
      return `partition ${operation.groups.map((group) => group.join(' ')).join(operation.oneWay === true ? ' > ' : ' | ')}`
    case 'shape': {
      const { from, to, bytesPerSecond, delayMs } = operation
      const rate = bytesPerSecond === undefined ? [] : [`${bytesPerSecond / 125_000} Mbit/s`]
      const delay = delayMs === undefined ? [] : [`+${delayMs} ms`]
      return `link ${from} > ${to} ${[...rate, ...delay].join(' ') || 'as before'}`
    }
    case 'clock': {
      const { stepMs, driftPpm } = operation
      const step = stepMs === undefined ? '' : ` ${signed(stepMs)} ms`
      return `clock ${operation.node}${step}${driftPpm === undefined ? '' : ` ${signed(driftPpm)} ppm`}`
    }
    default:
      return Object.entries(operation)
        .filter(([key]) => key !== 'atMs')
        .map(([key, value]) => (key === 'turnMs' ? `${String(value)} ms a turn` : words(value)))
        .join(' ')
  }
}

/** Describes an operation of a client, with its answer if there is one: `read k -> 3`. */
export function operationWords(invoke: HistoryEvent, end?: HistoryEvent): string {
  const parts = [invoke.f, invoke.key ?? '', invoke.value === undefined ? '' : words(invoke.value)]
  const answer = end?.type === 'ok' && end.value !== undefined ? `-> ${words(end.value)}` : ''
  return [...parts, answer].filter((part) => part !== '').join(' ')
}

/** Formats ms with one decimal, as `1,234.5`, independent of the locale. */
export function msWords(ms: number): string {
  const [whole, tenth] = (Math.round(ms * 10) / 10).toFixed(1).split('.')
  return `${whole!.replace(/\B(?=(\d{3})+$)/g, ',')}.${tenth}`
}

/** Describes any value, even one that contains itself. */
export function valueWords(value: unknown): string {
  if (typeof value === 'string') return value
  if (typeof value === 'bigint') return `${value}n`
  try {
    return toJson(value) ?? String(value)
  } catch {
    return Object.prototype.toString.call(value)
  }
}

function words(value: unknown): string {
  const text = valueWords(value)
  return text.length > MAX_WORDS ? `${text.slice(0, MAX_WORDS - 3)}...` : text
}

/** Maximum length of a printed value, which may be a whole document. */
const MAX_WORDS = 200

function signed(value: number): string {
  return value < 0 ? String(value) : `+${value}`
}
