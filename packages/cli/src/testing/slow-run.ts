import { type Scenario, scenario } from '@troupe/testkit'

/** Saved here, because a simulation replaces both. */
const realMs = performance.now.bind(performance)
const { wait } = Atomics

/** Each of its 50 virtual seconds takes 10 ms of CPU time and 100 ms of real time, as on a busy machine. */
export const slowRun: Scenario = scenario({
  name: 'slow-run',
  nodes: 1,
  durationMs: 60_000,
  faults: false,
  async start(node) {
    const system = await node.createSystem()
    const compute = (): void => {
      const untilMs = realMs() + 10
      while (realMs() < untilMs);
      wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 90)
    }
    for (let second = 1; second <= 50; second++) system.after(second * 1_000, compute)
  },
})
