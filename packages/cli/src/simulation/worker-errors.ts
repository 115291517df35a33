import type { Readable } from 'node:stream'

/** The start of V8's out-of-memory report. A long dump follows, and then the process exits. */
const HEAP_IS_FULL = '<--- Last few GCs --->'

/** Prints the standard error of a worker, without V8's dump of a full heap: the verdict reports that. */
export class WorkerErrors {
  /** Whether the process has run out of memory. */
  isHeapFull = false

  /** @param print gets the output that is shown */
  constructor(stream: Readable, print: (text: string) => void = (text) => void process.stderr.write(text)) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      if (this.isHeapFull) return
      const at = text.indexOf(HEAP_IS_FULL)
      this.isHeapFull = at !== -1
      const seen = this.isHeapFull ? text.slice(0, at).replace(/\n$/, '') : text
      if (seen !== '') print(seen)
    })
  }
}
