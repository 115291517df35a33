// Private parts of encoding, links, clients and membership, for the other packages of Troupe. They may change with any version.

// Encoding

export { DataCodec } from '../codec/cbor.ts'
export { SharedPayload } from '../codec/encoded.ts'
export { classTraitsOf, describeHidden, hasPrivateMembers } from '../codec/hidden-state.ts'
export { lostClassIn } from '../codec/lost-class.ts'
export { temporalTypeOf } from '../codec/marks.ts'
export { bytesOf, textOf } from '../codec/text.ts'
export { skipItem } from '../codec/well-formed.ts'
export { checksum, mixed } from '../network/wire/seal.ts'

// Transports, links and peers

export { clientUid } from '../network/handshake/proofs.ts'
export { RemoteReply } from '../network/inbound/answers.ts'
export { networkOf } from '../network/network-of.ts'
export type { Association } from '../network/peers/association.ts'
export { carriedMsOf, hasRoomFor, lagOf, overdueMs, patiently, tellAhead, withLag } from '../network/peers/patience.ts'
export { isNodeDown, RemoteRef, whenSilent } from '../network/peers/remote-ref.ts'
export { CertificateError, type CertificateRefusal } from '../network/transport/certificate-refusals.ts'
export { NotListeningError, OpenListenerError, RefusedError } from '../network/transport/link-errors.ts'
export { sparingUnused } from '../network/transport/unused-connections.ts'
export { wrapEmit } from '../network/transport/wrap-emit.ts'
export { firstUidOf } from '../system/peers.ts'

// Clients

export { type Access, AccessError, type Call, type Relay } from '../network/clients/access.ts'
export {
  type Facade,
  type FacadeRequest,
  JOB_OPTIONS,
  type RequestedJob,
  type Schema,
} from '../network/clients/exposure.ts'
export { InternalError } from '../network/clients/hidden-errors.ts'
export type { AdmittedRequest, Arrival, RequestAdmission } from '../network/clients/requests.ts'
export { refuseWorkOptions, WORK_OPTIONS } from '../network/clients/work-options.ts'

// Membership

export { memoryDeliveryLog } from '../cluster/delivery/log.ts'
export { bootstrapVotes } from '../cluster/membership/bootstrap-votes.ts'
export { Deferrals } from '../cluster/membership/deferrals.ts'
export type { Deferred, MemberChanges, Renewal } from '../cluster/membership/member-table.ts'
export { HAS_STATED_SEEDS, majorityOfSeeds } from '../cluster/membership/options.ts'
export { type MemoryLease, memoryLease } from '../cluster/split-brain/lease.ts'
