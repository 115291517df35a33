import type { Readable } from 'node:stream'

/** With this V8 begins to say that the heap is full. Pages about its own state follow, and the end of the process. */
const HEAP_IS_FULL = '<--- Last few GCs --->'

/** Prints the standard error of a worker, without V8's dump of a full heap: the verdict reports that. */
export class WorkerErrors {
  /** The process ends for want of memory. */
  isHeapFull = false

  /** @param print takes what is to be seen */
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
