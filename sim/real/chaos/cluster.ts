import { type ChildProcess, spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Place } from '@troupe/test-tools/namespaces'
import type { Ended, NodeOptions, Operation } from './node.ts'

/** A node that is started again whenever its process ends, as a service manager would. */
export class ChaosNode<O extends object = Operation> {
  readonly name: string
  readonly #start: () => ChildProcess
  readonly #asked = new Map<number, (ended: Ended) => void>()
  #process: ChildProcess
  #isReady = false
  #isOver = false
  #lastId = 0

  constructor(name: string, start: () => ChildProcess) {
    this.name = name
    this.#start = start
    this.#process = this.#run()
  }

  #run(): ChildProcess {
    const child = this.#start()
    child.on('message', (message: 'ready' | Ended) => {
      if (message === 'ready') this.#isReady = true
      else this.#end(message)
    })
    child.once('exit', async () => {
      this.#isReady = false
      for (const id of [...this.#asked.keys()]) this.#end({ id, type: 'info', error: 'the process has ended' })
      await sleep(500)
      if (!this.#isOver) this.#process = this.#run()
    })
    return child
  }

  #end(ended: Ended): void {
    this.#asked.get(ended.id)?.(ended)
    this.#asked.delete(ended.id)
  }

  get isReady(): boolean {
    return this.#isReady
  }

  do(operation: O): Promise<Ended> {
    const id = ++this.#lastId
    return new Promise((resolve) => {
      this.#asked.set(id, resolve)
      // If the process has ended, its `exit` event ends the operation.
      this.#process.send({ id, ...operation }, () => {})
    })
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal)
  }

  async stop(): Promise<void> {
    this.#isOver = true
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return
    const ended = new Promise((resolve) => this.#process.once('exit', resolve))
    this.signal('SIGKILL')
    await ended
  }
}

/** Starts `size` nodes, each with a folder of its own below `folder`. @param program path of node.ts as plain JavaScript */
export function startNodes<O extends object = Operation>(
  size: number,
  place: Place,
  folder: string,
  program: string,
): ChaosNode<O>[] {
  const names = Array.from({ length: size }, (_, i) => `n${i + 1}`)
  const places = names.map((_, i) => place.at(i))
  const seeds = places.map(({ host, port }) => `ws://${host}:${port}`)
  return names.map((name, i) => {
    const { wrapper, host, port } = places[i]!
    const options: NodeOptions = { name, names, folder: join(folder, name), host, port, seeds }
    mkdirSync(options.folder)
    const [command, ...args] = [...wrapper, process.execPath, program, JSON.stringify(options)]
    return new ChaosNode<O>(name, () => spawn(command!, args, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] }))
  })
}
