/** The actor of a server that tells boards who looks at them through it. */
import { type Actor, type AnyRef, actor, alwaysResume, type Protocol, protocol } from 'troupe'
import type { Entities } from 'troupe/data'
import { type Board, type Guest, MAX_NAME, PRESENT_MS } from './board.ts'

export interface Visit {
  readonly board: string
  readonly name: string
  /** An actor of the page: the guest is there as long as it is. */
  readonly page: AnyRef
}

export interface Lobby {
  /** @returns the name of the server */
  enter: (visit: Visit) => string
  $left: (guest: string) => void
  $repeat: () => void
}
export const Lobby: Protocol<Lobby> = protocol<Lobby>('lobby')

interface LobbyArgs {
  readonly server: string
  readonly boards: Entities<Board>
}

export const lobby: Actor<Lobby, LobbyArgs> = actor(
  Lobby,
  (ctx, { server, boards }: LobbyArgs) => {
    /** By the id of the page's actor. */
    const visits = new Map<string, { readonly board: string; readonly guest: Guest }>()
    const tell = (board: string): void => {
      const guests = [...visits.values()].filter((visit) => visit.board === board).map(({ guest }) => guest)
      boards.get(board).tell('$present', { server, guests })
    }
    ctx.register(Lobby)
    ctx.every(PRESENT_MS, '$repeat')
    return {
      enter: ({ board, name, page }) => {
        // Throws for what is no key of an entity, or no ref.
        boards.get(board)
        ctx.watch(page, '$left', page.id)
        visits.set(page.id, { board, guest: { id: page.id, name: String(name).slice(0, MAX_NAME) } })
        tell(board)
        return server
      },
      $left: (id) => {
        const visit = visits.get(id)
        visits.delete(id)
        if (visit !== undefined) tell(visit.board)
      },
      $repeat: () => {
        for (const board of new Set(Array.from(visits.values(), (visit) => visit.board))) tell(board)
      },
    }
  },
  { supervise: alwaysResume },
)
