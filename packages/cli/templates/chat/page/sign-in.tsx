import { type FormEvent, useState } from 'react'
import { NAME_FIELD } from './parts.tsx'

const PROBLEMS = new Map([
  ['taken', 'This name is taken.'],
  ['wrong', 'The name or the password is wrong.'],
  ['wait', 'Too many attempts. Try again in a moment.'],
  ['invalid', 'Choose a name of 2 to 24 letters or digits, and a password of at least 8 characters.'],
])

export function SignIn() {
  const [isNew, setNew] = useState(false)
  const [isBusy, setBusy] = useState(false)
  const [problem, setProblem] = useState('')

  async function submit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault()
    if (isBusy) return
    const form = new FormData(event.currentTarget)
    const name = String(form.get('name')).toLowerCase()
    const password = String(form.get('password'))
    setBusy(true)
    setProblem('')
    // Browsers do not let other sites send a PUT, so the request needs no CSRF token.
    const body = new URLSearchParams({ name, password, isNew: String(isNew) })
    const verdict = await fetch('/session', { method: 'PUT', body })
      .then((response) => response.text())
      .catch(() => 'unreachable')
    if (verdict === 'ok') return location.reload()
    setProblem(PROBLEMS.get(verdict) ?? 'The server did not answer. Try again.')
    setBusy(false)
  }

  function toggle() {
    setNew(!isNew)
    setProblem('')
  }

  return (
    <main className="sign-in">
      <form onSubmit={submit}>
        <img src="/icon.svg" alt="" width={48} height={48} />
        <h1 aria-live="polite">{isNew ? 'Create your account' : 'Welcome back'}</h1>
        <label>
          Name
          <input name="name" autoComplete="username" required {...NAME_FIELD} />
        </label>
        <label>
          Password
          <input
            name="password"
            type="password"
            autoComplete={isNew ? 'new-password' : 'current-password'}
            placeholder={isNew ? 'At least 8 characters' : ''}
            minLength={8}
            maxLength={200}
            required
          />
        </label>
        <p role="alert">{problem}</p>
        <button type="submit" className="primary" aria-disabled={isBusy}>
          {isNew ? 'Create account' : 'Sign in'}
        </button>
        <button type="button" className="link" onClick={toggle}>
          {isNew ? 'I have an account' : 'I am new here'}
        </button>
      </form>
    </main>
  )
}
