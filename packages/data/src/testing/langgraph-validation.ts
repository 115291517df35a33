/** The validation suite of LangGraph, as a test file for Vitest. */
import {
  type CheckpointSaverTestInitializer,
  deltaChannelHistoryTests,
  validate,
} from '@langchain/langgraph-checkpoint-validation'
import { type ActorSystem, createSystem } from '@troupe/core'
import { TroupeSaver } from '../langgraph/checkpointer.ts'

const systems = new Map<TroupeSaver, ActorSystem>()

const initializer: CheckpointSaverTestInitializer<TroupeSaver> = {
  checkpointerName: 'troupe',
  async createCheckpointer() {
    const system = await createSystem({ name: 'a', log: false })
    const saver = new TroupeSaver(system, { shards: 1, inMemory: true })
    systems.set(saver, system)
    return saver
  },
  destroyCheckpointer: (saver) => systems.get(saver)?.stop(),
}

validate(initializer)
deltaChannelHistoryTests(initializer)
