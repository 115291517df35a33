import { SeededRandom } from '../host/random.ts'
import type { Mailbox, MailboxStrategy, MessageHead } from '../kernel/mailbox/mailbox.ts'
import { type Assertions, type TestRunner, withAssertions } from './assertions.ts'

/** Options of {@link mailboxContract}. */
export interface MailboxContractOptions {
  /** A number of messages that fills the mailbox, if anything does. Default 1,000. */
  readonly enough?: number
}

/**
 * Tests the promises of a mailbox, for those of Troupe and your own.
 *
 * ```ts
 * mailboxContract(test, 'bounded', () => bounded({ capacity: 10, overflow: 'drop-oldest' }))
 * ```
 * @param name put before each title
 * @param makeStrategy called once per test
 */
export function mailboxContract(
  runner: TestRunner,
  name: string,
  makeStrategy: () => MailboxStrategy,
  options: MailboxContractOptions = {},
): void {
  const test = withAssertions(runner)
  for (const [title, keep] of Object.entries(promises)) {
    test(`${name}: ${title}`, async (t) => keep(t, new MailboxStage(makeStrategy(), options.enough ?? 1_000)))
  }
}

const promises: Record<string, (t: Assertions, stage: MailboxStage) => void> = {
  'messages of one name come out in the order they went in, whatever is taken in between': (t, stage) => {
    for (let seed = 1; seed <= 20; seed++) {
      const user = stage.user()
      user.play(seed, 500)
      user.takeAll()
      for (const name of NAMES) {
        const numbers = user.taken.filter((message) => message.name === name).map(({ number }) => number)
        t.true(
          numbers.every((number, i) => i === 0 || numbers[i - 1]! < number),
          `seed ${seed}, ${name}`,
        )
      }
    }
  },

  'each message is taken once, dropped once, or rejected by push': (t, stage) => {
    for (let seed = 1; seed <= 20; seed++) {
      const user = stage.user()
      user.play(seed, 500)
      user.takeAll()
      const ends = [...user.taken, ...user.dropped, ...user.rejected].map(({ number }) => number)
      const inOrder = ends.sort((a, b) => a - b)
      t.deepEqual(
        inOrder,
        Array.from({ length: user.pushed }, (_, i) => i),
        `seed ${seed}`,
      )
    }
  },

  'size counts all queued messages, including own ones': (t, stage) => {
    for (let seed = 1; seed <= 20; seed++) {
      const user = stage.user()
      user.play(seed, 300, () => {
        const gone = user.taken.length + user.dropped.length + user.rejected.length
        t.is(user.mailbox.size, user.pushed - gone, `seed ${seed}`)
      })
      user.takeAll()
      t.is(user.mailbox.size, 0)
      t.is(user.mailbox.take(), false)
    }
  },

  'push queues a message and displaces no other one while full is false': (t, stage) => {
    for (let seed = 1; seed <= 20; seed++) {
      const user = stage.user()
      user.play(seed, 300)
      for (let left = stage.enough; left > 0 && !user.mailbox.full; left--) {
        const lost = user.dropped.length + user.rejected.length
        user.push('tell')
        t.is(user.dropped.length + user.rejected.length, lost, `seed ${seed}`)
      }
    }
  },

  'full is false for an empty mailbox, so that offers end': (t, stage) => {
    const user = stage.user()
    t.is(user.mailbox.full, false)
    for (let i = 0; i < stage.enough; i++) user.push('tell')
    user.takeAll()
    t.is(user.mailbox.full, false)
  },

  'the own messages of the actor are always queued, never dropped, and take no room from others': (t, stage) => {
    const user = stage.user()
    for (let i = 0; i < stage.enough; i++) user.push('tick')
    t.is(user.mailbox.full, false)
    for (let i = 0; i < stage.enough; i++) user.push('tell')
    for (let i = 0; i < stage.enough; i++) user.push('tick')
    for (let i = 0; i < stage.enough; i++) user.push('ask')
    user.takeAll()

    t.is(user.taken.filter(({ name }) => name === 'tick').length, 2 * stage.enough)
    t.true([...user.dropped, ...user.rejected].every(({ name }) => name !== 'tick'))
  },

  'a watch notice comes after all messages queued before it': (t, stage) => {
    for (let seed = 1; seed <= 20; seed++) {
      const user = stage.user()
      user.play(seed, 100)
      const before = new Set(user.waiting())
      user.push('notice')
      const notice = user.pushed - 1
      user.play(seed, 100)
      user.takeAll()
      const after = user.taken.slice(user.taken.findIndex(({ number }) => number === notice))
      t.true(
        after.every(({ number }) => !before.has(number)),
        `seed ${seed}`,
      )
    }
  },

  'push keeps the message taken last, and forget frees it': (t, stage) => {
    const user = stage.user()
    for (let i = 0; i < stage.enough; i++) user.push('tell')
    user.mailbox.take()
    const { head, payload } = user.mailbox
    for (let i = 0; i < stage.enough; i++) user.push(NAMES[i % NAMES.length]!)
    t.true(user.mailbox.head === head && user.mailbox.payload === payload)

    while (user.mailbox.take());
    user.mailbox.forget()
    t.deepEqual([user.mailbox.head, user.mailbox.payload], [undefined, undefined])
  },

  'onDropped may push the next message at once': (t, stage) => {
    const user = stage.user()
    user.echoDropped = 100
    for (let i = 0; i < stage.enough + 200; i++) user.push('tell')
    user.takeAll()
    t.is(user.taken.length + user.dropped.length + user.rejected.length, user.pushed)
    t.is(user.mailbox.size, 0)
  },

  'two mailboxes of one strategy are independent': (t, stage) => {
    const one = stage.user()
    const other = stage.user()
    for (let i = 0; i < stage.enough; i++) one.push('tell')
    t.deepEqual([other.mailbox.size, other.mailbox.full, other.mailbox.take()], [0, false, false])
    other.push('tell')
    one.takeAll()
    t.is(other.mailbox.size, 1)
  },
}

const NAMES = ['tell', 'ask', 'tick', 'notice'] as const
type Name = (typeof NAMES)[number]

interface Message {
  readonly name: Name
  readonly number: number
}

/** Makes mailboxes of the strategy, with a user each. */
class MailboxStage {
  readonly #strategy: MailboxStrategy
  readonly enough: number

  constructor(strategy: MailboxStrategy, enough: number) {
    this.#strategy = strategy
    this.enough = enough
  }

  user(): MailboxUser {
    return new MailboxUser(this.#strategy)
  }
}

/** Pushes numbered messages, and records what happens to each. */
class MailboxUser {
  readonly mailbox: Mailbox
  readonly taken: Message[] = []
  readonly dropped: Message[] = []
  readonly rejected: Message[] = []
  pushed = 0
  /** For so many dropped messages `onDropped` pushes another one. */
  echoDropped = 0

  constructor(strategy: MailboxStrategy) {
    this.mailbox = strategy.create((head, payload) => {
      this.dropped.push(messageOf(head, payload))
      if (this.echoDropped-- > 0) this.push('tell')
    })
  }

  push(name: Name): void {
    const number = this.pushed++
    const head = name === 'tell' ? name : { message: name, own: name !== 'ask', last: name === 'notice' }
    if (this.mailbox.push(head, number) !== 'queued') this.rejected.push({ name, number })
  }

  take(): boolean {
    if (!this.mailbox.take()) return false
    this.taken.push(messageOf(this.mailbox.head as MessageHead, this.mailbox.payload))
    return true
  }

  takeAll(): void {
    while (this.take());
  }

  /** The numbers of the queued messages. */
  waiting(): number[] {
    const gone = new Set([...this.taken, ...this.dropped, ...this.rejected].map(({ number }) => number))
    return Array.from({ length: this.pushed }, (_, i) => i).filter((number) => !gone.has(number))
  }

  /** Pushes and takes in random bursts. */
  play(seed: number, steps: number, afterEach: () => void = () => {}): void {
    const random = new SeededRandom(seed)
    for (let step = 0; step < steps;) {
      const pushes = random.below(2) === 0
      for (let left = random.below(20); left >= 0; left--, step++) {
        if (pushes) this.push(NAMES[random.below(NAMES.length)]!)
        else this.take()
        afterEach()
      }
    }
  }
}

function messageOf(head: MessageHead, payload: unknown): Message {
  return { name: (typeof head === 'string' ? head : head.message) as Name, number: payload as number }
}
