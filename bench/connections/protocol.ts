import { protocol, type Ref } from '@troupe/core'

export interface Screen {
  show: (text: string) => void
}
export const Screen = protocol<Screen>('screen')

/** Clients enter with the actor that gets the broadcast. */
export interface Hall {
  enter: (screen: Ref<Screen>) => void
}
export const Hall = protocol<Hall>('hall')

/** Messages of clients to the server that is written by hand. */
export type Said =
  { readonly uid: string; readonly name: string; readonly version: number } | { readonly screen: number }
