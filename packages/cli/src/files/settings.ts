export const DEFAULT_PORT = 4480

/** The settings of `troupe files`, with their lines in the help of `serve`. */
export const SETTINGS: Readonly<Record<string, string>> = {
  FILES_HOST: 'the address of the gateway; default 127.0.0.1',
  FILES_PORT: `the port of the gateway; default ${DEFAULT_PORT}`,
  FILES_PASSWORD: 'the password of the gateway, which it needs beyond loopback',
  FILES_ALLOWED_HOSTS: 'further host names of a gateway without a password, with commas between them',
  FILES_TLS_CERT: 'the PEM file of the certificate, for HTTPS',
  FILES_TLS_KEY: 'the PEM file of its key',
  FILES_MIN_COPIES: 'the storage nodes that a write needs; default 2, and 1 without SEEDS or a database',
  FILES_NAME_COPIES: 'the replicas of the names and of the small files; default 3',
  FILES_DATABASE_URL: 'keeps the names and the member list in PostgreSQL',
  FILES_GATEWAY: 'only for the other commands: the URL of the gateway',
}
