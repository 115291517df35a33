import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is, requireOptions } from '@troupe/core/internal/kernel'

/** How the links of one direction behave. Chances are per frame, in millionths. */
export interface LinkModel {
  /**
   * `ordered` links are like WebSockets: frames stay in order, and are lost only when the connection ends. On
   * `datagram` links each frame may be lost, duplicated or overtaken. That is less than core's `Link` promises, so
   * systems do not work over them. Default: `ordered`.
   */
  readonly kind?: 'ordered' | 'datagram'
  /** Minimum latency of a frame. Default: 0.5. */
  readonly minLatencyMs?: number
  /** Mean latency of a frame. The part above `minLatencyMs` is exponential. Default: `minLatencyMs` and 1.5. */
  readonly meanLatencyMs?: number
  /** One frame in `oneIn` takes up to `maxMs` longer. Default: none does. */
  readonly longTail?: { readonly oneIn: number; readonly maxMs: number }
  /** Chance that a frame is lost; `datagram` only. Default: 0. */
  readonly lossPerMillion?: number
  /** Chance that a frame arrives twice; `datagram` only. Default: 0. */
  readonly duplicatePerMillion?: number
  /** Chance that bits of a frame are flipped. Default: 0. */
  readonly corruptPerMillion?: number
  /** Chance that the connection breaks at a frame, and loses all frames on their way; `ordered` only. Default: 0. */
  readonly resetPerMillion?: number
  /** Maximum of bytes on their way on one link; above it `send` returns false. Default: 1 MiB. */
  readonly capacityBytes?: number
  /** Bandwidth of a link. Frames wait for those before them. Default: unlimited. */
  readonly bytesPerSecond?: number
  /** Mean time of a dial beyond the round trip, exponential. Default: 0. */
  readonly reconnectMs?: number
  /** A dial without an answer fails after this time. Default: 5,000. */
  readonly dialTimeoutMs?: number
  /** Mean time beyond a latency until a side detects a broken connection. Default: 100. */
  readonly detectMs?: number
  /** Mean time of a frame beyond its latency in a clogged direction, exponential. Default: 1,000. */
  readonly clogMs?: number
}

/** A complete model, with times in whole microseconds. 0 disables a feature. */
export interface Conditions {
  readonly isDatagram: boolean
  readonly minUs: number
  /** Mean of the latency above `minUs`. */
  readonly spreadUs: number
  readonly tailOneIn: number
  readonly tailMaxUs: number
  readonly lossPerMillion: number
  readonly duplicatePerMillion: number
  readonly corruptPerMillion: number
  readonly resetPerMillion: number
  readonly capacityBytes: number
  readonly bytesPerSecond: number
  readonly reconnectUs: number
  readonly dialTimeoutMs: number
  readonly detectUs: number
  readonly clogUs: number
}

/** @throws {UnknownOptionError | InvalidOptionError} */
export function conditionsOf(model: LinkModel = {}): Conditions {
  check(model)
  const { minLatencyMs, meanLatencyMs, longTail } = delayedBy(model, 0)
  if (meanLatencyMs < minLatencyMs) {
    throw new InvalidOptionError(WHERE, 'meanLatencyMs', `at least minLatencyMs (${minLatencyMs})`, meanLatencyMs)
  }
  return {
    isDatagram: model.kind === 'datagram',
    minUs: toUs(minLatencyMs),
    spreadUs: toUs(meanLatencyMs) - toUs(minLatencyMs),
    tailOneIn: longTail?.oneIn ?? 0,
    tailMaxUs: toUs(longTail?.maxMs ?? 0),
    lossPerMillion: model.lossPerMillion ?? 0,
    duplicatePerMillion: model.duplicatePerMillion ?? 0,
    corruptPerMillion: model.corruptPerMillion ?? 0,
    resetPerMillion: model.resetPerMillion ?? 0,
    capacityBytes: model.capacityBytes ?? 1024 * 1024,
    bytesPerSecond: model.bytesPerSecond ?? 0,
    reconnectUs: toUs(model.reconnectMs ?? 0),
    dialTimeoutMs: model.dialTimeoutMs ?? 5_000,
    detectUs: toUs(model.detectMs ?? 100),
    clogUs: toUs(model.clogMs ?? 1_000),
  }
}

/** The same model with so much more latency. */
export function delayedBy(
  model: LinkModel,
  delayMs: number,
): LinkModel & Required<Pick<LinkModel, 'minLatencyMs' | 'meanLatencyMs'>> {
  const { minLatencyMs = 0.5, meanLatencyMs = minLatencyMs + 1.5 } = model
  return { ...model, minLatencyMs: minLatencyMs + delayMs, meanLatencyMs: meanLatencyMs + delayMs }
}

/** Checks a model of a file or another unknown source. @throws {UnknownOptionError | InvalidOptionError} */
export function checkLinkModel(model: LinkModel): void {
  conditionsOf(model)
}

/** Milliseconds as whole microseconds. */
export function toUs(ms: number): number {
  return Math.round(ms * 1_000)
}

const WHERE = 'link model'

function check(model: LinkModel): void {
  const duration = is.number(0, MAX_MS)
  const chance = is.integer(0, 1_000_000)
  checkOptions(WHERE, model, {
    kind: is.oneOf('ordered', 'datagram'),
    minLatencyMs: duration,
    meanLatencyMs: duration,
    longTail: is.object,
    lossPerMillion: chance,
    duplicatePerMillion: chance,
    corruptPerMillion: chance,
    resetPerMillion: chance,
    capacityBytes: is.integer(1),
    bytesPerSecond: is.integer(1),
    reconnectMs: duration,
    dialTimeoutMs: duration,
    detectMs: duration,
    clogMs: duration,
  })
  if (model.longTail === undefined) return
  requireOptions('longTail of a link model', model.longTail, { oneIn: is.integer(1, 1_000_000), maxMs: duration })
}

/** An hour. Longer times have no use, and could exceed the range of integers. */
const MAX_MS = 3_600_000
