/**
 * Tells clients the addresses of the meta nodes, so that they find a leader after those that they were started with
 * are gone. A client asks once for each Session stream. It gets the list if it lacks a member, and after each change.
 */

import type { holdfast } from '../../wire/messages.ts'

type MemberAddresses = readonly (readonly string[])[]
type Listener = (list: holdfast.v1.MemberList.$Properties) => void

export class MemberNotices {
  readonly #read: () => MemberAddresses
  readonly #listeners = new Set<Listener>()
  #members: MemberAddresses = []

  constructor(read: () => MemberAddresses) {
    this.#read = read
  }

  /** `known`: the addresses that the client has. Returns the function that ends the subscription. */
  subscribe(known: readonly string[], listener: Listener): () => void {
    this.changed()
    if (!this.#members.every((addresses) => addresses.some((one) => known.includes(one)))) listener(this.#list)
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Call when the configuration may have changed. A change of roles alone sends nothing. */
  changed(): void {
    const members = this.#read()
    if (members.join(' ') === this.#members.join(' ')) return
    this.#members = members
    for (const listener of this.#listeners) listener(this.#list)
  }

  get #list(): holdfast.v1.MemberList.$Properties {
    return { members: this.#members.map((addresses) => ({ addresses: [...addresses] })) }
  }
}
