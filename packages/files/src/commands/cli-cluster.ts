import { setTimeout as sleep } from 'node:timers/promises'
import type { AffectedFiles } from '../maintenance/auditor.ts'
import type { FileSystemStatus, ScrubResult } from '../maintenance/status.ts'
import { visible } from '../model/format.ts'
import type { CommandContext } from './command-context.ts'
import { UsageError } from './usage-error.ts'

const LOOK_MS = 1_000

/** Shows the storage nodes. */
export async function status(args: readonly string[], { client, out, isJson }: CommandContext): Promise<void> {
  if (args.length > 0) throw new UsageError('status takes no arguments')
  const found = await client.status()
  out.write(isJson ? `${visible(JSON.stringify(found, null, 2))}\n` : table(found))
}

function table({ isWhole, nodes, missingNames, lost, endangered, foreign, unknownBlocks }: FileSystemStatus): string {
  const width = Math.max(6, ...nodes.map(({ node }) => node.length))
  const rows = nodes.map(({ node, blocks, damaged, setAside, isDraining, isDrained }) => {
    const notes = [
      isDraining && (isDrained ? 'drained' : 'draining'),
      damaged > 0 && `${damaged} found damaged`,
      setAside > 0 && `${setAside} set aside`,
      foreign.includes(node) && 'stored under other names',
    ]
    return visible(
      `${node.padEnd(width)}${String(blocks).padStart(8)} blocks  ${notes.filter(Boolean).join(', ')}`.trimEnd(),
    )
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
  return `${[...rows, ...files, isWhole ? 'all copies are there' : trouble].join('\n')}\n`
}

const LOSS = 'files are lost, unless a node that is down has them; `troupe status` has the remedy'

function lines(label: string, { count, paths }: AffectedFiles): readonly string[] {
  const more = count > paths.length ? [`and ${count - paths.length} more`] : []
  return [...paths, ...more].map((path) => `${label}: ${visible(path)}`)
}

/** Reads all copies of all blocks. @throws if files are lost */
export async function scrub(args: readonly string[], { client, out, isJson }: CommandContext): Promise<void> {
  if (args.length > 0) throw new UsageError('scrub takes no arguments')
  const report = await client.command<ScrubResult>({ scrub: true })
  const { checked, damaged, lost } = report
  const summary = `checked ${checked} copies of blocks, found ${damaged} damaged ones`
  out.write(`${isJson ? visible(JSON.stringify(report)) : [summary, ...lines('lost', lost)].join('\n')}\n`)
  if (lost.count > 0) throw new Error(LOSS)
}

export async function purge(args: readonly string[], { client, out }: CommandContext): Promise<void> {
  if (args.length > 0) throw new UsageError('purge takes no arguments')
  await client.command({ purge: true })
  out.write('the blocks that belong to no file will be freed within a few minutes\n')
}

/** Moves all that a node has to the others, and waits until it has nothing left. */
export async function drain(args: readonly string[], context: CommandContext): Promise<void> {
  const node = nodeIn(args, 'drain')
  const { keepsRunning } = await context.client.command<{ keepsRunning?: true }>({ drain: node })
  await untilDrained(node, context, keepsRunning)
}

export async function undrain(args: readonly string[], { client }: CommandContext): Promise<void> {
  await client.command({ undrain: nodeIn(args, 'undrain') })
}

/** Has a new node take the place of another one. */
export async function replace(args: readonly string[], context: CommandContext): Promise<void> {
  const node = nodeIn(args, 'replace')
  const { added } = await context.client.command<{ added: string }>({ replace: node })
  context.out.write(`added ${added}\n`)
  await untilDrained(node, context)
}

function nodeIn([node, extra]: readonly string[], command: string): string {
  if (node === undefined || extra !== undefined) throw new UsageError(`${command} needs one NODE, as s1`)
  return node
}

async function untilDrained(node: string, { client, out, err }: CommandContext, keepsRunning = false): Promise<void> {
  for (let before = ''; ; await sleep(LOOK_MS)) {
    const found = (await client.status()).nodes.find((one) => one.node === node)
    const caution = found?.setAside ? ', but keep its folder, which has corrupt replicas that may be the last' : ''
    if (keepsRunning && found?.isDrained) return void out.write(`${node} is drained; you may stop it${caution}\n`)
    if (keepsRunning && !found?.isDraining)
      throw new Error(`${node} has stopped draining, or does not answer; keep its folder, and drain it again`)
    if (found === undefined) break
    const now = `${node} has ${found.blocks} blocks left\n`
    if (now !== before) err.write(now)
    before = now
  }
  out.write(`${node} is gone; the others have what it had\n`)
}
