export { createSystemSpeaking } from './create-system.ts'
export { DIALECT, type Dialect, Feature, type VersionRange, type WireLimits } from './remoting/wire/dialect.ts'
export { type Ids, nanoidFrom } from './runtime/ids.ts'
export { type ManualRuntime, manualRuntime } from './runtime/manual.ts'
export { type Assertions, type TestFunction, type TestRunner, withAssertions } from './testing/assertions.ts'
export {
  type BehaviourContractOptions,
  type BehaviourWorld,
  behaviourContract,
  behaviourProtocols,
  patient,
} from './testing/behaviour-contract.ts'
export { type DiskWorld, diskContract } from './testing/disk-contract.ts'
export { type LeaseWorld, leaseContract } from './testing/lease-contract.ts'
export { type MailboxContractOptions, mailboxContract } from './testing/mailbox-contract.ts'
export { cbor, sealed, sealedBytes, Tagged, uncbor, unsealed } from './testing/raw-frames.ts'
export { FrameWords, giveUpEncoding, type WorkAtHand, workAtHand } from './testing/simulation.ts'
export { type TransportContractOptions, transportContract } from './testing/transport-contract.ts'
export { LinkRecorder, type TransportPair } from './testing/transport-stage.ts'
