import type { NodeHealth } from '../report.ts'
import { counted, explained, type Fault } from './fault.ts'
import { isRehearsing, keyspacesOf, keyspacesOn, NO_LEASE, nodesOf, type Survey, type SurveyedNode } from './survey.ts'

/** The faults of nodes, and of the links between them. */
export function nodeFaults(survey: Survey): readonly Fault[] {
  return [
    ...unreachableNodes(survey),
    ...brokenLinks(survey),
    ...unreadyNodes(survey),
    ...overloads(survey),
    ...survey.nodes.flatMap(expiringCertificates),
    ...mixedRehearsal(survey),
  ]
}

function unreachableNodes(survey: Survey): readonly Fault[] {
  return nodesOf(survey)
    .filter(({ state }) => state === 'unreachable' || state === 'silent')
    .map(({ name, state }) => ({
      severity: 'warning',
      kind: 'node-unreachable',
      subject: name,
      cause: state === 'silent' ? `${name} did not report in time, and may be overloaded` : `${name} is unreachable`,
      remedy:
        state === 'silent' ? 'check its load, then its process and its network' : 'check its process and its network',
    }))
}

/** A link is broken if it leads through a third node, or if only one of its ends has lost the other, which other nodes still reach. */
function brokenLinks(survey: Survey): readonly Fault[] {
  const faults = new Map<string, Fault>()
  const isUpFor = ({ members }: NodeHealth, uid: string): boolean =>
    members.some((member) => member.uid === uid && member.state === 'up')
  const isAlive = (uid: string): boolean =>
    survey.nodes.some(
      (node) => node.uid === uid || node.members.some((one) => one.uid === uid && isConfirmed(node, uid)),
    )
  const isConfirmed = ({ peers, members }: NodeHealth, uid: string): boolean =>
    peers.includes(uid) && members.some((member) => member.uid === uid && member.isReachable)
  for (const node of survey.nodes.filter((one) => isUpFor(one, one.uid) && !one.isStopping))
    for (const { uid, name } of node.members.filter((one) => one.uid !== node.uid && isUpFor(node, one.uid))) {
      const via = node.detours.find((detour) => detour.uid === uid)?.via
      if (via === undefined && (node.peers.includes(uid) || !isAlive(uid))) continue
      // Two nodes that only dial never connect.
      if (node.address === '' && survey.nodes.some((other) => other.uid === uid && other.address === '')) continue
      const ends = [node.name, name].sort()
      const effect = via === undefined ? '' : `, and its messages go through ${via}`
      faults.set([node.uid, uid].sort().join(), {
        severity: 'warning',
        kind: 'link-broken',
        subject: ends.join(', '),
        cause: `the link between ${ends.join(' and ')} is broken${effect}`,
        remedy:
          'check the firewall, the routes, the names and the certificates of these two; their logs have the error',
      })
    }
  return [...faults.values()]
}

/** The nodes that fail a built-in check of `/readyz`, unless another fault says why. */
function unreadyNodes(survey: Survey): readonly Fault[] {
  const known = keyspacesOf(survey)
  const reasonsOf = ({ state, report }: SurveyedNode<NodeHealth>): readonly string[] => {
    if (report?.isStopping) return ['the node is shutting down']
    if (state === NO_LEASE) return ['it cannot renew its lease in the database; check its connection to the database']
    if (!['up', 'connected', 'unreachable', 'silent'].includes(state)) return [`its state is "${state}"`]
    if (report === undefined) return []
    if (report.silentParts.length > 0) return [`no status from ${report.silentParts.join(', ')}`]
    const restores = report.parts.flatMap(({ kind, status }) => (kind === 'backups' ? (status.waiting ?? []) : []))
    const keyspaces = keyspacesOn(report)
      .filter(([keyspace, { isReady, problem }]) => !isReady && !problem && known.get(keyspace)?.isReady)
      .map(([keyspace, { waiting }]) => `keyspace ${keyspace}: ${waiting ?? 'the keyspace is starting'}`)
    return [...restores, ...keyspaces]
  }
  return nodesOf(survey).flatMap((node) =>
    reasonsOf(node).map((reason) => ({
      severity: 'warning',
      kind: 'node-not-ready',
      subject: node.name,
      ...explained(
        `${node.name} is not ready: ${reason}`,
        'stop no other node meanwhile, and see its log if this lasts',
      ),
    })),
  )
}

/** One fault for each protocol or entity type, however many nodes refuse its asks. */
function overloads({ nodes }: Survey): readonly Fault[] {
  const all = nodes.flatMap(({ name, overloads }) =>
    overloads.flatMap(({ kind, lasting }) => (lasting === null ? [] : { name, kind, ...lasting })),
  )
  return [...new Set(all.map(({ kind }) => kind))].map((subject) => {
    const own = all.filter(({ kind }) => kind === subject)
    const names = own.map(({ name }) => name).sort()
    const count = own.reduce((sum, one) => sum + one.count, 0)
    const seconds = Math.round(Math.max(...own.map(({ forMs }) => forMs)) / 1_000)
    return {
      severity: 'warning',
      kind: 'overloaded',
      subject,
      cause: `${subject} is overloaded on ${names.join(', ')}, with ${counted(count, 'ask')} refused or expired in ${seconds} s`,
      remedy: own.some(({ isInHandlers }) => isInHandlers)
        ? `most expire inside handlers; if those share a database or an actor, set or lower the option "maxInFlight" of ${subject}`
        : 'if one key or actor gets most asks, spread them; otherwise shorten the handlers, or add capacity: nodes if they compute, or that of the service that they wait for',
    }
  })
}

/** Reports a notice in the last tenth of a certificate's validity. */
function expiringCertificates({ name, parts }: NodeHealth): readonly Fault[] {
  return parts.flatMap(({ kind, status }) => {
    if (kind !== 'certificate') return []
    const { fromMs, untilMs, nowMs } = status
    if (untilMs - nowMs > (untilMs - fromMs) / 10) return []
    const hasExpired = nowMs > untilMs
    const date = new Date(untilMs).toISOString()
    return {
      severity: hasExpired ? 'warning' : 'notice',
      kind: 'certificate-expiry',
      subject: name,
      cause: `the certificate of ${name} ${hasExpired ? `expired on ${date}, so its new connections fail` : `expires on ${date}`}`,
      remedy: 'renew it before you restart any node',
    }
  })
}

function mixedRehearsal({ nodes }: Survey): readonly Fault[] {
  if (!nodes.some(isRehearsing)) return []
  return nodes
    .filter((node) => !isRehearsing(node) && node.parts.some(({ kind }) => kind === 'entities'))
    .map(({ name }) => ({
      severity: 'warning',
      kind: 'mixed-rehearsal',
      subject: name,
      cause: `${name} runs real jobs, although other nodes rehearse`,
      remedy: 'set REHEARSAL on all or none',
    }))
}
