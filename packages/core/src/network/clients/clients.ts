import { InvalidOptionError } from '../../host/errors.ts'
import type { Revoked } from '../../kernel/ask/caller.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import { aliasesBy } from '../handshake/proofs.ts'
import { Access } from './access.ts'
import type { Admit } from './admission.ts'
import type { Rules } from './exposure.ts'
import { HiddenErrors } from './hidden-errors.ts'
import { type ClientRate, type RateLimits, rateLimits } from './rate-limit.ts'
import { RequestAdmission, type RequestSettings } from './requests.ts'
import { Revocations } from './revocations.ts'

/** The checked options of `createSystem` that apply to its clients. */
export interface ClientSettings extends Omit<RequestSettings, 'admit'> {
  readonly role: 'node' | 'client'
  readonly exposeRules: ReadonlyMap<string, Rules | null>
  readonly admit?: Admit
  readonly clientRate: ClientRate | false
  readonly clientErrors: 'replied' | 'all'
}

/** The rules of a node for all its clients, with a connection or over HTTP: who is admitted, and what each may send and see. */
export class Clients {
  readonly access: Access
  readonly hiddenErrors: HiddenErrors
  /** Stands for the address of a node towards callers. */
  readonly aliasOf: (address: string) => string
  /** Null without a rate limit. */
  readonly rates: RateLimits | null
  /** Null without `admit`. */
  readonly requests: RequestAdmission | null
  readonly #node: LocalSystem
  readonly #role: 'node' | 'client'
  /** Null on a node without `admit`, until it calls `revoke`. */
  #revocations: Revocations | null = null

  constructor(node: LocalSystem, settings: ClientSettings) {
    const { admit, clientRate } = settings
    this.#node = node
    this.#role = settings.role
    this.access = new Access(settings.exposeRules, admit !== undefined, (ref) => node.registry.protocolsOf(ref))
    this.hiddenErrors = new HiddenErrors(node.runtime, () => node.log, settings.clientErrors === 'all')
    this.aliasOf = aliasesBy(settings.secrets[0])
    this.rates = clientRate ? rateLimits(node.runtime.clock, clientRate) : null
    this.requests = admit === undefined ? null : new RequestAdmission(node, this, { ...settings, admit })
  }

  /** Lets all nodes end the sessions of this one, if it has `admit`. @param endConnections ends those that were admitted until a time */
  acceptRevocations(endConnections: (revoked: Revoked, atMs: number) => void): void {
    const { requests } = this
    if (requests === null) return
    this.#revocations ??= new Revocations(this.#node)
    this.#revocations.accept((revoked, atMs) => {
      endConnections(revoked, atMs)
      requests.revoke(revoked, atMs)
    })
  }

  /** See `ActorSystem.revoke`. */
  async revoke(caller: Revoked): Promise<void> {
    if (this.#role === 'client') throw new InvalidOptionError('system.revoke', 'role', 'node', 'client')
    this.#revocations ??= new Revocations(this.#node)
    return this.#revocations.revoke(caller)
  }

  /** Called when the system has stopped. */
  close(): void {
    this.#revocations?.close()
  }
}
