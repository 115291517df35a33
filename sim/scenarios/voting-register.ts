import { linearizable, registerModel, type Scenario } from '@troupe/testkit'
import { votingRegisters } from '../shared/workloads/registers.ts'

/**
 * Registers with majorities of three or four replicas: pauses, partitions and broken links. Every history is
 * linearizable.
 */
export const votingRegister: Scenario = votingRegisters('voting-register', 'linearizable', [
  linearizable(registerModel()),
])
