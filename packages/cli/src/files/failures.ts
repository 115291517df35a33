/** The message of an error of the file system's commands, with the way out. */
export function explain(error: unknown): string {
  if (!Error.isError(error)) return String(error)
  const code = 'code' in error ? String(error.code) : ''
  if ('advice' in error) return `${error.message} (${code}). ${error.advice}`
  if (code === 'ECONNREFUSED')
    return `${error.message}; start a gateway with npx troupe files serve (in a checkout: npm run serve), or name one with --gateway URL or FILES_GATEWAY`
  if (/SELF_SIGNED|UNABLE_TO_(VERIFY|GET_ISSUER)/.test(code))
    return `${error.message}; set NODE_EXTRA_CA_CERTS to the file of your certificate authority`
  if (code === 'EPROTO')
    return 'the TLS handshake failed; if the gateway has no certificate, begin its URL with http://'
  return error.message === '' ? code : error.message
}

/** An error quotes a misplaced URL as a command or a name. */
export function withoutPasswords(message: string): string {
  return message.replace(/(https?(?::|%3A)\/\/?)\S*(?:@|%40)/gi, '$1')
}
