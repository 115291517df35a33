/** A refused certificate looks like lost nodes. The remedies for those, such as a restore, would harm a cluster whose data are intact. */
import type { CertificateRefusal } from '@troupe/core/internal/network'
import type { KeyspaceView } from '@troupe/data/internal'
import type { Fault, FaultKind } from './fault.ts'
import { keyspacesOf, type Survey } from './survey.ts'

const SYMPTOMS: readonly FaultKind[] = ['no-quorum', 'keyspace-not-ready']
const REMEDY =
  'check the dates, the issuer and the names of that certificate, and the authority that each node trusts; keep all data folders'

/** Adds the faults of refused certificates. They replace the faults of the keyspaces that lack the nodes behind them. */
export function withRefusedCertificates(survey: Survey, faults: readonly Fault[]): readonly Fault[] {
  const cutOff = [...keyspacesOf(survey)].filter(([, view]) => lacksNodes(view)).map(([name]) => name)
  const effect = cutOff.length === 0 ? '' : `; unavailable meanwhile: ${cutOff.join(', ')}`
  const refused = survey.nodes.flatMap(({ name, certificateRefusals }) =>
    causesOf(name, certificateRefusals).map(
      (cause): Fault => ({
        severity: cutOff.length === 0 ? 'warning' : 'critical',
        kind: 'certificate-refused',
        subject: name,
        cause: cause + effect,
        remedy: REMEDY,
      }),
    ),
  )
  if (refused.length === 0) return faults
  const remedy = 'fix the refused certificate first, and remove no node meanwhile'
  const others = faults
    .filter(({ kind, subject }) => !(SYMPTOMS.includes(kind) && cutOff.includes(subject)))
    .map((fault) => (fault.kind === 'replicas-missing' ? { ...fault, remedy } : fault))
  return [...refused, ...others]
}

/** Whether a keyspace reaches too few nodes for its quorums, or for its start. */
export function lacksNodes({ engine, isReady, waiting, shards, withoutMajority = 0 }: KeyspaceView): boolean {
  return engine === undefined && (withoutMajority > 0 || (!isReady && !waiting && shards.length === 0))
}

/** @returns one sentence for all addresses that fail in the same way */
export function causesOf(node: string, refusals: readonly CertificateRefusal[]): readonly string[] {
  const causes = refusals.map(({ whose, why }) => {
    const alike = refusals.filter((other) => other.whose === whose && other.why === why)
    const addresses = alike
      .map(({ address }) => address)
      .sort()
      .join(', ')
    const [owner, judge] = whose === 'own' ? [node, addresses] : [addresses, node]
    return `the certificate of ${owner} is refused by ${judge} (${why})`
  })
  return [...new Set(causes)]
}
