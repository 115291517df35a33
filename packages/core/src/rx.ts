export {
  type Output,
  type OutputName,
  type OutputObserver,
  type OutputOptions,
  type OutputRequest,
  type OutputValue,
  output,
  type Publisher,
} from './kernel/actor/output.ts'
export { type IntoOptions, into, type ObserveOptions, observe, type Told, ValuesLostError } from './rx/observe.ts'
export { events, peers, type SystemEventOf, systemScheduler, untilStopped } from './rx/system.ts'
