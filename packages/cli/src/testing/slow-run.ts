import { type Scenario, scenario } from '@troupe/testkit'

/** Saved here, because a simulation replaces the host's clock. */
const realMs = performance.now.bind(performance)

/** Each of its 50 virtual seconds takes 100 ms of real time, as a large scenario does on a slow machine. */
export const slowRun: Scenario = scenario({
  name: 'slow-run',
  nodes: 1,
  durationMs: 60_000,
  faults: false,
  async start(node) {
    const system = await node.createSystem()
    const compute = (): void => {
      const untilMs = realMs() + 100
      while (realMs() < untilMs);
    }
    for (let second = 1; second <= 50; second++) system.after(second * 1_000, compute)
  },
})
