export {
  type ActivePassiveOptions,
  activePassive,
  type CandidateControl,
  type EpochStorage,
  type Grant,
  Lease,
  lease,
} from './active-passive.ts'
export { type Fenced, type FencedOptions, type FencedRequest, fenced } from './fence.ts'
