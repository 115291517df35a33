import type { ActorSystem } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { LivingStores } from '../blocks/living-stores.ts'
import { COPIES } from '../model/block.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import type { NameRow } from '../names/rows.ts'

/**
 * Starts or ends the drain of a storage node that runs by itself. The node remembers it over a restart.
 *
 * @throws {FileSystemError} NOT_FOUND | BAD_REQUEST
 */
export async function setDraining(
  system: ActorSystem,
  names: Keyspace<NameRow>,
  node: string,
  isDraining: boolean,
): Promise<void> {
  const stores = LivingStores.of(system)
  if (!stores.nodes.includes(node)) {
    const advice = `Name one of ${stores.nodes.join(', ')}. The others rebuild the replicas of a lost node by themselves.`
    throw new FileSystemError('NOT_FOUND', `no storage node ${node} is running`, advice)
  }
  const left = stores.nodes.filter((other) => other !== node && !stores.isDraining(other)).length
  if (isDraining && left < COPIES)
    throw new FileSystemError('BAD_REQUEST', `${left} storage nodes cannot hold ${COPIES} copies`, 'Add a node first.')
  await stores.ref(node).ask('drain', isDraining)
  const { nodes, storage } = await names.status()
  if (storage === 'engine') return
  for (const { id, name } of nodes) if (name === node) await (isDraining ? names.drain(id) : names.undrain(id))
}
