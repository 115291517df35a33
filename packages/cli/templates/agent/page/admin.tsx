import { useCallback, useEffect, useState } from 'react'
import type { Status } from '../shared/protocol.ts'
import { fetchJson, LABELS, type Listed, usePolled } from './lists.ts'

/** The server lists this many conversations at a time. */
const PAGE = 100

/** All visitors' conversations, by the index on their status. */
export function Admin() {
  const [token, setToken] = useState<string | null>(null)
  const [isRefused, setRefused] = useState(false)
  const [status, setStatus] = useState<Status>('answering')
  const [before, setBefore] = useState('')
  const refuse = useCallback(() => {
    setToken(null)
    setRefused(true)
  }, [])

  return (
    <main className="admin">
      <header>
        <h1>All conversations</h1>
        <a href="/">Back to the agent</a>
      </header>
      {token === null ? (
        <form action={(data) => setToken(String(data.get('token')))}>
          <label htmlFor="token">Admin token</label>
          <input
            id="token"
            name="token"
            type="password"
            required
            pattern="[!-~]+"
            autoComplete="current-password"
            // biome-ignore lint/a11y/noAutofocus: it is the only field of the page
            autoFocus
          />
          <button type="submit" className="primary">
            Sign in
          </button>
          <p className={isRefused ? 'error' : 'hint'} role={isRefused ? 'alert' : undefined}>
            {isRefused && 'This token is wrong. '}The token is the server’s ADMIN_TOKEN.
          </p>
        </form>
      ) : (
        <>
          <fieldset>
            <legend className="unseen">Status</legend>
            {(Object.keys(LABELS) as Status[]).map((one) => (
              <label key={one}>
                <input
                  type="radio"
                  name="status"
                  checked={one === status}
                  onChange={() => {
                    setStatus(one)
                    setBefore('')
                  }}
                />
                {LABELS[one]}
              </label>
            ))}
          </fieldset>
          <Table
            key={`${status} ${before}`}
            token={token}
            status={status}
            before={before}
            onPage={setBefore}
            onRefused={refuse}
          />
        </>
      )}
    </main>
  )
}

interface TableProps {
  token: string
  status: Status
  /** The last key of the previous page; empty for the first page. */
  before: string
  onPage: (before: string) => void
  onRefused: () => void
}

function Table({ token, status, before, onPage, onRefused }: TableProps) {
  const search = before === '' ? '' : `?${new URLSearchParams({ before })}`
  const path = `/api/admin/${status}${search}`
  const load = useCallback(() => {
    const headers = { authorization: `Bearer ${token}` }
    return fetchJson<Listed[]>(path, { headers })
  }, [path, token])
  const { value: rows, error } = usePolled(load)
  useEffect(() => {
    if (error?.cause === 400 || error?.cause === 401) onRefused()
  }, [error, onRefused])

  return (
    <>
      <p className="error" role="alert">
        {error && `The list cannot be loaded: ${error.message}`}
      </p>
      <p className="hint" role="status">
        {rows === undefined ? 'Loading …' : `${rows.length} ${rows.length === 1 ? 'conversation' : 'conversations'}`}
      </p>
      {rows !== undefined && rows.length > 0 && (
        <table>
          <thead>
            <tr>
              <th>First prompt</th>
              <th>Visitor</th>
              <th>Since</th>
            </tr>
          </thead>
          <tbody>
            {rows.map(({ key, state }) => (
              <tr key={key}>
                <td dir="auto">{state.title}</td>
                <td>
                  <code>{key.slice(0, 8)}</code>
                </td>
                <td>{new Date(state.updatedMs).toLocaleString([], { dateStyle: 'medium', timeStyle: 'short' })}</td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <p className="pages">
        {before && (
          <button type="button" onClick={() => onPage('')}>
            First page
          </button>
        )}
        {rows?.length === PAGE && (
          <button type="button" onClick={() => onPage(rows.at(-1)!.key)}>
            Next page
          </button>
        )}
      </p>
    </>
  )
}
