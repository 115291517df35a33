import type { ActorSystem } from 'troupe'
import { type ProcessCluster, startProcesses } from 'troupe/server'
import { natsTransport } from 'troupe/transport-nats'

export interface Bank {
  readonly cluster: ProcessCluster
  /** A client of the servers, in this process. */
  readonly client: ActorSystem
}

/** @param program calls `serve` if its argument is `serve` */
export async function startBank(
  program: string,
  names: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<Bank> {
  const { BANK_DATABASE_URL, BANK_NATS_URL } = env
  const cluster = await startProcesses(program, names, { args: ['serve'], env: { BANK_DATABASE_URL, BANK_NATS_URL } })
  const overNats = BANK_NATS_URL !== undefined && {
    transport: natsTransport({ servers: BANK_NATS_URL }),
    seeds: names.map((name) => `nats:${name}`),
  }
  return {
    cluster,
    client: await cluster.connect({ name: 'client', role: 'client', log: false, ...overNats }),
  }
}
