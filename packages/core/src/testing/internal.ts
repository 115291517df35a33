// For the other packages of Troupe and their tests: these may change with any version.

export { createSystemSpeaking } from '../create-system.ts'
export { nanoidFrom } from '../host/ids.ts'
export { DIALECT } from '../network/wire/dialect.ts'
export { withAssertions } from './assertions.ts'
export { behaviourContract, behaviourProtocols, patient } from './behaviour-contract.ts'
export { cbor, sealed, sealedBytes, Tagged } from './raw-frames.ts'
export { FrameWords, giveUpEncoding, workAtHand } from './simulation.ts'
export { LinkRecorder } from './transport-stage.ts'
