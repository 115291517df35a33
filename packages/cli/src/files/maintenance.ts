import { setTimeout as sleep } from 'node:timers/promises'
import type { AffectedFiles, FileSystemStatus, ScrubResult } from '@troupe/files'
import type { Session } from './session.ts'

const LOOK_MS = 1_000

/** Shows the storage nodes. */
export async function status({ client, terminal, isJson }: Session): Promise<void> {
  const found = await client.status()
  terminal.out(isJson ? JSON.stringify(found, null, 2) : table(found))
}

function table({ isWhole, nodes, missingNames, lost, endangered, foreign, unknownBlocks }: FileSystemStatus): string {
  const width = Math.max(6, ...nodes.map(({ node }) => node.length))
  const rows = nodes.map(({ node, blocks, damaged, setAside, isDraining, isDrained, refusal }) => {
    const notes = [
      isDraining && (isDrained ? 'drained' : 'draining'),
      damaged > 0 && `${damaged} found damaged`,
      setAside > 0 && `${setAside} set aside`,
      foreign.includes(node) && 'stored under other names',
      refusal,
    ]
    return `${node.padEnd(width)}${String(blocks).padStart(8)} blocks  ${notes.filter(Boolean).join(', ')}`.trimEnd()
  })
  const names = missingNames === 0 ? '' : `; ${missingNames} copies of the names are missing or on their way`
  const trouble = lost.count + foreign.length > 0 ? LOSS : `copies are missing, or on their way${names}`
  const files = [
    ...lines('lost', lost),
    ...lines('endangered', { ...endangered, paths: endangered.paths.slice(0, 10) }),
    ...(unknownBlocks > 0
      ? [`${unknownBlocks} blocks belong to no file; they are kept for a week, or until a purge`]
      : []),
  ]
  return [...rows, ...files, isWhole ? 'all copies are there' : trouble].join('\n')
}

const LOSS = 'files are lost, unless a node that is down has them; `troupe status` has the remedy'

function lines(label: string, { count, paths }: AffectedFiles): readonly string[] {
  const more = count > paths.length ? [`and ${count - paths.length} more`] : []
  return [...paths, ...more].map((path) => `${label}: ${path}`)
}

/** Reads all copies of all blocks. @throws if files are lost */
export async function scrub({ client, terminal, isJson }: Session): Promise<void> {
  const report = await client.command<ScrubResult>({ scrub: true })
  const { checked, damaged, lost } = report
  const summary = `checked ${checked} copies of blocks, found ${damaged} damaged ones`
  terminal.out(isJson ? JSON.stringify(report) : [summary, ...lines('lost', lost)].join('\n'))
  if (lost.count > 0) throw new Error(LOSS)
}

export async function purge({ client, terminal }: Session): Promise<void> {
  await client.command({ purge: true })
  terminal.out('the blocks that belong to no file will be freed within a few minutes')
}

/** Moves all that a node has to the others, and waits until it has nothing left. */
export async function drain(session: Session, node: string): Promise<void> {
  const { keepsRunning } = await session.client.command<{ keepsRunning?: true }>({ drain: node })
  await untilDrained(node, session, keepsRunning)
}

export async function undrain({ client }: Session, node: string): Promise<void> {
  await client.command({ undrain: node })
}

/** Has a new node take the place of another one. */
export async function replace(session: Session, node: string): Promise<void> {
  const { added } = await session.client.command<{ added: string }>({ replace: node })
  session.terminal.out(`added ${added}`)
  await untilDrained(node, session)
}

async function untilDrained(node: string, { client, terminal }: Session, keepsRunning = false): Promise<void> {
  for (let before = ''; ; await sleep(LOOK_MS)) {
    const found = (await client.status()).nodes.find((one) => one.node === node)
    const caution = found?.setAside ? ', but keep its folder, which has corrupt replicas that may be the last' : ''
    if (keepsRunning && found?.isDrained) return void terminal.out(`${node} is drained; you may stop it${caution}`)
    if (keepsRunning && !found?.isDraining)
      throw new Error(`${node} has stopped draining, or does not answer; keep its folder, and drain it again`)
    if (found === undefined) break
    const now = `${node} has ${found.blocks} blocks left`
    if (now !== before) terminal.err(now)
    before = now
  }
  terminal.out(`${node} is gone; the others have what it had`)
}
