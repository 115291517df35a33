import { useEffect, useLayoutEffect, useRef, useState } from 'react'
import type { FollowedRef } from 'troupe/data/client'
import { useFollow, useStream } from 'troupe/react'
import type { Conversation, Delta, NumberedDelta } from '../shared/protocol.ts'

const SUGGESTIONS = [
  ['What happens if the server crashes?', 'Streams an answer'],
  ['Can you get over a hiccup?', 'Fails once, and continues'],
  ['What do you do in an outage?', 'Fails three times, and gives up'],
] as const

const ENDINGS = { stopped: 'You stopped this answer.', failed: 'The model keeps failing.' }

/** An ask waits this long for a server. Its id makes it safe to repeat. */
const PATIENCE_MS = 30_000
const newRequestId = () => crypto.getRandomValues(new Uint32Array(4)).join('-')

interface ThreadProps {
  conversation: FollowedRef<Conversation>
  isNew: boolean
  /** Called when the status of the last answer has changed. */
  onStatus: () => void
}

interface RequestOptions {
  id: string
  timeoutMs: number
}

/** The state of the latest ask. It is empty after a success. */
interface RequestState {
  isPending?: boolean
  error?: string
}

/** A prompt or a whole answer, with the key of its first entry in the log. */
interface ShownMessage extends Delta {
  key: number
}

/** One conversation: its log as it grows, and the field for the next prompt. */
export function Thread({ conversation, isNew, onStatus }: ThreadProps) {
  const log = useStream(conversation, 'log')
  const messages = messagesOf(log.items)
  const last = messages.at(-1)
  const status = last?.status
  const isAnswering = status === 'answering'
  const failures = useFollow(isAnswering ? conversation : null, 'failures').value ?? 0
  const progress = failures > 0 ? `The model failed. Attempt ${failures + 1} …` : 'Answering …'
  useEffect(() => {
    if (status !== undefined) onStatus()
  }, [status, onStatus])

  // The draft outlives a reload.
  const [draft, setDraft] = useState(() => sessionStorage.getItem(conversation.key) ?? '')
  useEffect(() => sessionStorage.setItem(conversation.key, draft), [conversation, draft])
  const field = useRef<HTMLTextAreaElement>(null)
  useEffect(() => {
    if (matchMedia('(pointer: fine)').matches) field.current?.focus()
  }, [])

  // The view follows the answer, unless the reader has scrolled up.
  const scroller = useRef<HTMLElement>(null)
  const isAtEnd = useRef(true)
  const lastTop = useRef(0)
  useLayoutEffect(() => {
    function follow() {
      if (isAtEnd.current) scroller.current?.scrollTo(0, scroller.current.scrollHeight)
    }
    follow()
    // A phone's keyboard makes the view smaller.
    const observer = new ResizeObserver(follow)
    observer.observe(scroller.current!)
    return () => observer.disconnect()
  })

  const [request, setRequest] = useState<RequestState | null>(null)
  async function send(ask: (options: RequestOptions) => Promise<void>, id = newRequestId()) {
    if (request?.isPending) return
    setRequest({ isPending: true })
    isAtEnd.current = true
    if (matchMedia('(pointer: fine)').matches) field.current?.focus()
    try {
      await ask({ id, timeoutMs: PATIENCE_MS })
      setRequest({})
    } catch (error) {
      const { outcome, cause } = error as Error & { outcome?: string }
      const isRefused = outcome === 'failed' && cause instanceof Error
      setRequest({ error: isRefused ? cause.message : 'The server did not answer. Try again.' })
    }
  }
  // A prompt whose outcome is unknown keeps its id, so that a second try cannot add it twice.
  const unsure = useRef<{ text: string; id: string } | null>(null)
  function prompt(text: string) {
    if (isAnswering || request?.isPending || text.trim() === '') return
    const id = unsure.current?.text === text ? unsure.current.id : newRequestId()
    unsure.current = { text, id }
    void send(async (options) => {
      await conversation.ask('prompt', text, options).catch((error) => {
        if (error.outcome === 'failed') unsure.current = null
        throw error
      })
      unsure.current = null
      setDraft((current) => (current === text ? '' : current))
    }, id)
  }
  const stop = () => void send((options) => conversation.ask('stop', undefined, options))
  const resume = () => void send((options) => conversation.ask('resume', undefined, options))

  // Screen readers hear the whole answer once, not each token.
  function announcement(): string | undefined {
    if (status === undefined) return undefined
    if (status === 'answering') return progress
    if (status === 'done') return `Answer: ${last?.content}`
    return ENDINGS[status]
  }

  return (
    <>
      <section
        className="log"
        aria-label="Messages"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
        tabIndex={0}
        ref={scroller}
        onScroll={({ currentTarget: { scrollHeight, scrollTop, clientHeight } }) => {
          if (scrollHeight - scrollTop - clientHeight < 8) isAtEnd.current = true
          else if (scrollTop < lastTop.current) isAtEnd.current = false
          lastTop.current = scrollTop
        }}
      >
        {isNew && last === undefined && (
          <div className="welcome">
            <h2>Ask anything</h2>
            <p>The answer continues after a reload, a lost connection, or a crash of the server.</p>
            {SUGGESTIONS.map(([text, effect]) => (
              <button type="button" key={text} onClick={() => prompt(text)}>
                {text} <small>{effect}</small>
              </button>
            ))}
          </div>
        )}
        {messages.map((message) => (
          <article key={message.key} className={message.role} data-status={message.status}>
            <h2 className="unseen">{message.role === 'user' ? 'You' : 'Agent'}</h2>
            <p dir="auto">{message.content}</p>
            {message.status === 'answering' && failures > 0 && <footer>{progress}</footer>}
            {(message.status === 'stopped' || message.status === 'failed') && (
              <footer>
                {ENDINGS[message.status]}
                {message === last && (
                  <button type="button" onClick={resume}>
                    {message.status === 'stopped' ? 'Continue' : 'Try again'}
                  </button>
                )}
              </footer>
            )}
          </article>
        ))}
      </section>
      <p className="unseen" aria-live="polite">
        {request !== null && announcement()}
      </p>
      <p className="error" role="alert">
        {log.error ? String(log.error) : request?.error}
      </p>
      <form
        className="composer"
        onSubmit={(event) => {
          event.preventDefault()
          if (isAnswering) stop()
          else prompt(draft)
        }}
        onKeyDown={(event) => {
          if (event.key === 'Escape' && isAnswering) stop()
        }}
      >
        <textarea
          ref={field}
          aria-label="Message"
          placeholder="Message the agent"
          dir="auto"
          rows={1}
          maxLength={4_000}
          enterKeyHint="send"
          value={draft}
          onChange={({ target }) => setDraft(target.value)}
          onKeyDown={(event) => {
            if (event.key !== 'Enter' || event.shiftKey || event.nativeEvent.isComposing) return
            event.preventDefault()
            prompt(draft)
          }}
        />
        <button type="submit" className={isAnswering ? '' : 'primary'} aria-disabled={request?.isPending}>
          {isAnswering ? 'Stop' : 'Send'}
        </button>
      </form>
      <p className="hint keys">Enter sends. Shift+Enter adds a line. Esc stops the answer.</p>
    </>
  )
}

/** Joins the tokens of each answer. */
function messagesOf(log: readonly NumberedDelta[]): ShownMessage[] {
  const messages: ShownMessage[] = []
  for (const { key, value } of log) {
    const last = messages.at(-1)
    if (last?.role === value.role) {
      last.content += value.content
      if (value.status !== undefined) last.status = value.status
    } else {
      messages.push({ key, ...value })
    }
  }
  return messages
}
