/**
 * Login sessions. Each has a client with the user's own key, which exists only in this process's memory. The browser
 * holds a random token. The table holds the token's hash, so the time of a lookup reveals nothing about a token.
 *
 * Each session asks the cluster for its rights at short intervals, and ends when the cluster rejects its key. It
 * survives an unavailable cluster, because that is when an operator needs the page.
 */

import { createHash, randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { isStoreError, StoreError } from '../model/errors.ts'
import { type Credentials, formatRelayed, type RelayedClient } from '../model/access/security.ts'
import type { Store } from '../sdk/api/types.ts'
import { Caller, type SessionKey } from './caller.ts'
import type { Remotes } from './operations/commands.ts'

const sessionsMax = 128
/** One more login ends the user's oldest session, so one user cannot fill the table. */
const userSessionsMax = 8
const loginsMax = 16
const loginMs = 5000
const checkTimeoutMs = 2500
const idleMs = 30 * 60_000
export const lifetimeMs = 12 * 3_600_000

export interface SessionOptions {
  /** Opens a client that has the rights of this key and no others. */
  readonly connect: (credentials: Credentials, browser: RelayedClient) => Promise<Store>
  readonly remotes?: Remotes | undefined
  /** The pause between two checks of a session's key. Default 2 s. */
  readonly checkMs?: number | undefined
  /** Default: the wall clock, which also advances while the machine sleeps. */
  readonly nowMs?: (() => number) | undefined
}

interface Session {
  readonly hash: string
  readonly caller: Caller
  /** Its client names this connection in every call, so the session is valid for no other. */
  readonly browser: string
  readonly endMs: number
  usedMs: number
  /** Requests in progress. A long transfer is not idle time. */
  requests: number
}

function hashOf(token: string): string {
  return createHash('sha256').update(token).digest('base64')
}

export class Sessions {
  readonly #options: SessionOptions
  readonly #everyMs: number
  /** By hash, oldest first. */
  readonly #sessions = new Map<string, Session>()
  readonly #running = new Set<Promise<void>>()
  readonly #closed = new AbortController()
  readonly nowMs: () => number
  #logins = 0

  /** `everyMs` is the status polling interval while a page is open. */
  constructor(options: SessionOptions, everyMs: number) {
    this.#options = options
    this.#everyMs = everyMs
    this.nowMs = options.nowMs ?? Date.now
  }

  /** Starts a session and returns its token. Throws UNAUTHENTICATED, OVERLOADED, or the cluster's error. */
  async login(key: SessionKey, browser: RelayedClient): Promise<string> {
    if (this.#logins >= loginsMax) throw new StoreError('OVERLOADED', 'too many logins are in progress: try again')
    this.#logins++
    let store: Store | undefined
    try {
      store = await this.#options.connect(key.credentials, browser)
      const identity = await store.access.whoAmI({
        signal: this.#closed.signal,
        timeoutMs: loginMs,
        adaptiveTimeout: true,
      })
      // A cluster that does not check keys would let any text log in.
      if (identity.kind !== 'user') throw new StoreError('UNAUTHENTICATED', 'the cluster did not accept the access key')
      this.#closed.signal.throwIfAborted()
      return this.#add(
        new Caller(store, identity, this.#everyMs, { ...key, browser }, this.#options.remotes),
        formatRelayed(browser),
      )
    } catch (error) {
      await store?.close()
      throw error
    } finally {
      this.#logins--
    }
  }

  /** The token's caller, if its session is valid. The session counts as used until `done` aborts. */
  use(token: string, browser: RelayedClient, done: AbortSignal): Caller | undefined {
    const session = this.#sessions.get(hashOf(token))
    if (session?.browser !== formatRelayed(browser) || this.#expire(session)) return undefined
    session.usedMs = this.nowMs()
    if (!done.aborted) {
      session.requests++
      done.addEventListener('abort', () => {
        session.requests--
        session.usedMs = this.nowMs()
      })
    }
    return session.caller
  }

  logout(token: string): void {
    const session = this.#sessions.get(hashOf(token))
    if (session !== undefined) this.#end(session, 'you logged out')
  }

  /** Resolves when every client is closed. */
  async close(): Promise<void> {
    this.#closed.abort(new StoreError('SHUTTING_DOWN', 'the console is shutting down'))
    for (const session of this.#sessions.values()) this.#end(session, 'the console is shutting down')
    await Promise.all(this.#running)
  }

  #add(caller: Caller, browser: string): string {
    const own = [...this.#sessions.values()].filter((other) => other.caller.rights.name === caller.rights.name)
    if (own[0] !== undefined && own.length >= userSessionsMax) this.#end(own[0], 'the user has too many sessions')
    if (this.#sessions.size >= sessionsMax) {
      throw new StoreError('OVERLOADED', `the console has ${sessionsMax} sessions already: try again later`)
    }
    const token = randomBytes(32).toString('base64url')
    const nowMs = this.nowMs()
    const endMs = Math.min(nowMs + lifetimeMs, caller.key?.expiresMs ?? Number.POSITIVE_INFINITY)
    const session: Session = { hash: hashOf(token), caller, browser, endMs, usedMs: nowMs, requests: 0 }
    this.#sessions.set(session.hash, session)
    this.#track(this.#checkRepeatedly(session))
    return token
  }

  async #checkRepeatedly(session: Session): Promise<void> {
    const { caller } = session
    const { signal } = caller
    while (!signal.aborted && !this.#expire(session)) {
      try {
        await sleep(this.#options.checkMs ?? 2000, undefined, { signal })
        await caller.update(await caller.store.access.whoAmI({ signal, timeoutMs: checkTimeoutMs }))
      } catch (error) {
        if (isStoreError(error) && error.code === 'UNAUTHENTICATED') this.#end(session, error.message)
      }
    }
  }

  /** Ends the session if its time is over. */
  #expire(session: Session): boolean {
    const nowMs = this.nowMs()
    const isOver = nowMs >= session.endMs || (session.requests === 0 && nowMs - session.usedMs >= idleMs)
    if (isOver) this.#end(session, 'it expired')
    return isOver
  }

  #end({ hash, caller }: Session, reason: string): void {
    if (!this.#sessions.delete(hash)) return
    const ended = caller.end(new StoreError('UNAUTHENTICATED', `the session has ended: ${reason}`))
    this.#track(ended.then(() => caller.store.close()))
  }

  #track(work: Promise<void>): void {
    const entry: Promise<void> = work.catch(() => undefined).finally(() => this.#running.delete(entry))
    this.#running.add(entry)
  }
}
