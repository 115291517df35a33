import { setTimeout as sleep } from 'node:timers/promises'
import type { ScrubReport } from '../blocks/block-store.ts'
import type { FileSystemStatus } from '../nodes/status.ts'
import type { CommandContext } from './command-context.ts'
import { UsageError } from './usage-error.ts'

const LOOK_MS = 1_000

/** Shows the storage nodes. */
export async function status(args: readonly string[], { client, out, isJson }: CommandContext): Promise<void> {
  if (args.length > 0) throw new UsageError('status takes no arguments')
  const found = await client.status()
  out.write(isJson ? `${JSON.stringify(found, null, 2)}\n` : table(found))
}

function table({ isWhole, nodes, missingNames }: FileSystemStatus): string {
  const rows = nodes.map(({ node, blocks, damaged, isDraining }) => {
    const notes = [...(isDraining ? ['draining'] : []), ...(damaged > 0 ? [`${damaged} damaged, replaced`] : [])]
    return `${node.padEnd(6)}${String(blocks).padStart(8)} blocks  ${notes.join(', ')}`.trimEnd()
  })
  const names = missingNames === 0 ? '' : `; ${missingNames} copies of the names are missing or on their way`
  return `${rows.join('\n')}\n${isWhole ? 'all copies are there' : `copies are being made${names}`}\n`
}

/** Reads all copies of all blocks. */
export async function scrub(args: readonly string[], { client, out, isJson }: CommandContext): Promise<void> {
  if (args.length > 0) throw new UsageError('scrub takes no arguments')
  const report = await client.command<ScrubReport>({ scrub: true })
  if (isJson) return void out.write(`${JSON.stringify(report)}\n`)
  out.write(`checked ${report.checked} copies of blocks, replaced ${report.damaged} damaged ones\n`)
}

/** Moves all that a node has to the others, and waits until it is gone. */
export async function drain(args: readonly string[], context: CommandContext): Promise<void> {
  const node = nodeIn(args, 'drain')
  await context.client.command({ drain: node })
  await untilGone(node, context)
}

/** Has a new node take the place of another one. */
export async function replace(args: readonly string[], context: CommandContext): Promise<void> {
  const node = nodeIn(args, 'replace')
  const { added } = await context.client.command<{ added: string }>({ replace: node })
  context.out.write(`added ${added}\n`)
  await untilGone(node, context)
}

function nodeIn([node, extra]: readonly string[], command: string): string {
  if (node === undefined || extra !== undefined) throw new UsageError(`${command} needs one NODE, as s1`)
  return node
}

async function untilGone(node: string, { client, out, err }: CommandContext): Promise<void> {
  for (let before = ''; ; await sleep(LOOK_MS)) {
    const found = (await client.status()).nodes.find((one) => one.node === node)
    if (found === undefined) break
    const now = `${node} has ${found.blocks} blocks left\n`
    if (now !== before) err.write(now)
    before = now
  }
  out.write(`${node} is gone; the others have what it had\n`)
}
