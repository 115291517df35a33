export interface S3Credentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Temporary credentials have these two. */
  readonly sessionToken?: string | undefined
  readonly expiration?: Date | undefined
}

/** Such as `fromNodeProviderChain()` of the package `@aws-sdk/credential-providers`. */
export type S3CredentialProvider = () => S3Credentials | PromiseLike<S3Credentials>

/** Credentials are renewed this long before they expire, as the AWS SDK does. */
const MARGIN_MS = 300_000

export function areCredentials(value: unknown): value is S3Credentials {
  const { accessKeyId, secretAccessKey } = (value ?? {}) as Partial<S3Credentials>
  return typeof accessKeyId === 'string' && typeof secretAccessKey === 'string'
}

/** Keeps the credentials of a provider until they are about to expire, or the server rejects them. */
export class CredentialCache {
  readonly #provider: S3CredentialProvider
  #current: S3Credentials | null = null

  constructor(provider: S3CredentialProvider) {
    this.#provider = provider
  }

  async get(): Promise<S3Credentials> {
    const current = this.#current
    if (current !== null && remainingMs(current) > MARGIN_MS) return current
    try {
      const fresh = await this.#provider()
      if (!areCredentials(fresh)) throw new Error('its result lacks accessKeyId or secretAccessKey')
      this.#current = fresh
      return fresh
    } catch (cause) {
      // The next request asks again, and the failure is thrown once it matters.
      if (current !== null && remainingMs(current) > 0) return current
      throw new Error('the provider of the credentials has failed', { cause })
    }
  }

  /** Asks the provider again. @returns whether it has other credentials than those that the server has rejected */
  async replace(rejected: S3Credentials): Promise<boolean> {
    if (this.#current === rejected) this.#current = null
    const fresh = await this.get()
    return (['accessKeyId', 'secretAccessKey', 'sessionToken'] as const).some((key) => fresh[key] !== rejected[key])
  }
}

function remainingMs({ expiration }: S3Credentials): number {
  return expiration == null ? Number.POSITIVE_INFINITY : new Date(expiration).getTime() - Date.now()
}
