/**
 * Whom the console works for: one login session, or every visitor of a cluster without TLS. A caller has its own client
 * and its own status cache, so that nothing fetched with one user's key reaches another user.
 */

import { setMaxListeners } from 'node:events'
import type { ClusterAction } from '../model/access/actions.ts'
import type { Credentials, RelayedClient } from '../model/access/security.ts'
import { StoreError } from '../model/errors.ts'
import type { Store } from '../sdk/api/types.ts'
import type { Remotes } from './operations/commands.ts'
import { Tasks } from './operations/tasks.ts'
import { Watcher } from './watcher.ts'

export interface Rights {
  /** The user's name. Empty without a login. */
  readonly name: string
  /** The `holdfast:` actions that the cluster allows. */
  readonly actions: readonly string[]
}

/** The key of a session. Only one from single sign-on has the other fields. */
export interface SessionKey {
  readonly credentials: Credentials
  /** On the console's clock. */
  readonly expiresMs?: number
  readonly displayName?: string
}

export class Caller {
  readonly store: Store
  /** The session's key, which signs links. Undefined without a login. */
  readonly key: (SessionKey & { readonly browser: RelayedClient }) | undefined
  /** Undefined if the console cannot reach other stores. */
  readonly remotes: Remotes | undefined
  readonly tasks: Tasks = new Tasks()
  readonly #everyMs: number
  readonly #ended = new AbortController()
  #rights: Rights
  #watching: { readonly watcher: Watcher; readonly running: Promise<void> } | undefined
  /** Short requests in progress. */
  calls = 0

  /** `everyMs` is the status polling interval while a page is open. */
  constructor(store: Store, rights: Rights, everyMs: number, key?: Caller['key'], remotes?: Remotes) {
    this.store = store
    this.key = key
    this.remotes = remotes
    this.#rights = rights
    this.#everyMs = everyMs
    // Each request in progress listens. The server limits their number.
    setMaxListeners(0, this.#ended.signal)
  }

  get rights(): Rights {
    return this.#rights
  }

  /** Aborts at `end`. */
  get signal(): AbortSignal {
    return this.#ended.signal
  }

  may(action: ClusterAction): boolean {
    return this.#rights.actions.includes(action)
  }

  /** The status cache. Polling starts at the first call. Throws if the caller may not read the status. */
  watcher(): Watcher {
    this.signal.throwIfAborted()
    this.require('holdfast:Monitor')
    if (this.#watching === undefined) {
      const watcher = new Watcher(this.store.admin, this.#everyMs)
      this.#watching = { watcher, running: watcher.run() }
    }
    return this.#watching.watcher
  }

  /** Throws PERMISSION_DENIED. */
  require(action: ClusterAction): void {
    if (this.may(action)) return
    throw new StoreError('PERMISSION_DENIED', `the policies of user ${this.#rights.name} do not allow ${action}`)
  }

  /** A caller who loses the right to the status also loses its cache and its event streams. */
  async update(rights: Rights): Promise<void> {
    this.#rights = rights
    if (!this.may('holdfast:Monitor')) await this.#stopWatching()
  }

  /** Cancels the caller's requests, tasks and event streams. The owner closes the store. */
  async end(reason: StoreError): Promise<void> {
    this.#ended.abort(reason)
    await Promise.all([this.#stopWatching(), this.tasks.end(reason)])
  }

  async #stopWatching(): Promise<void> {
    const watching = this.#watching
    this.#watching = undefined
    watching?.watcher.close()
    await watching?.running
  }
}
