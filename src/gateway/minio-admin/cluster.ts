/** A connection to the cluster for one request. It has the caller's key, so the leader authorizes and audits each call. */

import { groupNotFound, isUserName, userNotFound } from '../../model/access/rules.ts'
import { batchCallNames } from '../../model/apply/batch.ts'
import { isErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { withVersionErrors } from '../../sdk/admin/admin.ts'
import type { Call } from '../../sdk/import-users/plan.ts'
import { type MetaCaller, type MetaReplyOf, type MetaRequestOf, routeCalls } from '../../sdk/meta/calls.ts'
import { ClientSession } from '../../sdk/meta/client-session.ts'
import type { MemberAddresses } from '../../sdk/meta/member-addresses.ts'
import { MetaClient, metaTimesDefault } from '../../sdk/meta/session.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { SessionCall } from '../../wire/methods.ts'
import { refuse } from './errors.ts'

export type { Call }
export type User = holdfast.v1.User
export type Group = holdfast.v1.Group

const plansMax = 8
const closeMs = 1_000

export function unlessMissing(error: unknown): undefined {
  if (isStoreError(error) && error.code === 'NOT_FOUND') return undefined
  throw error
}

export class CallerCluster {
  readonly #env: Env
  readonly #leader: MetaClient
  readonly #session: ClientSession
  readonly #meta: MetaCaller
  readonly #signal: AbortSignal

  /** `env.net` sends the caller's key, and is closed with this connection. */
  constructor(env: Env, addresses: readonly string[], members: MemberAddresses, signal: AbortSignal) {
    this.#env = env
    this.#leader = new MetaClient(env, addresses, metaTimesDefault, members)
    this.#session = new ClientSession(env, this.#leader)
    this.#meta = withVersionErrors(routeCalls({ leader: this.#leader, once: this.#session }))
    this.#signal = signal
  }

  call<K extends SessionCall>(kind: K, request: MetaRequestOf<K>): Promise<MetaReplyOf<K>> {
    return this.#meta.call(kind, request, { signal: this.#signal })
  }

  #send(call: Call): Promise<unknown> {
    const [kind, request] = Object.entries(call)[0] as [SessionCall, MetaRequestOf<SessionCall>]
    return this.call(kind, request)
  }

  /** Makes the leader record its denial of a call. It changes nothing, even if the leader allows the call. */
  async attempt(call: Call): Promise<void> {
    const isChange = batchCallNames.some((name) => name in call)
    await this.#send(isChange ? { batch: { calls: [call], dryRun: true } } : call).catch(() => undefined)
  }

  /** Makes all calls of `plan` or none. It plans again if another change came between. */
  async change(plan: () => Promise<readonly Call[]>): Promise<void> {
    for (let plans = 1; ; plans++) {
      const { revision } = await this.call('batch', {})
      const calls = await plan()
      try {
        return await this.#apply(calls, revision)
      } catch (error) {
        const code = isStoreError(error) ? error.code : undefined
        if (code === 'CONFLICT' && plans === plansMax) throw new StoreError('OVERLOADED', 'too many changes at once')
        if (code !== 'CONFLICT' && !(code === 'ALREADY_EXISTS' && plans === 1)) throw error
      }
    }
  }

  async #apply(calls: readonly Call[], revision: number): Promise<void> {
    // Each batch makes concurrent ones fail, so a single call goes without one.
    if (calls.length <= 1) return void (await Promise.all(calls.map((call) => this.#send(call))))
    const { refusal } = await this.call('batch', { calls: [...calls], revision })
    if (refusal) throw new StoreError(isErrorCode(refusal.code) ? refusal.code : 'INTERNAL', refusal.message ?? '')
  }

  /** By name. */
  async *users(from = ''): AsyncGenerator<User, void, void> {
    let after = from
    do {
      const page = await this.call('listUsers', { after })
      yield* page.users as User[]
      after = page.next
    } while (after !== '')
  }

  async findUser(name: string): Promise<User | undefined> {
    const before = name.slice(0, -1)
    for await (const user of this.users(isUserName(before) ? before : '')) {
      if (user.name === name) return user
      if (Buffer.compare(Buffer.from(user.name), Buffer.from(name)) > 0) break
    }
    return undefined
  }

  async user(name: string): Promise<User> {
    return (await this.findUser(name)) ?? refuse('XMinioAdminNoSuchUser', userNotFound(name).message)
  }

  async groups(): Promise<Group[]> {
    const groups: Group[] = []
    let after = ''
    do {
      const page = await this.call('listGroups', { after })
      groups.push(...(page.groups as Group[]))
      after = page.next
    } while (after !== '')
    return groups
  }

  async group(name: string): Promise<Group> {
    const group = (await this.groups()).find((one) => one.name === name)
    return group ?? refuse('XMinioAdminNoSuchGroup', groupNotFound(name).message)
  }

  /** The document of a stored or built-in policy. */
  async findPolicy(name: string): Promise<string | undefined> {
    return (await this.call('getPolicy', { name }).catch(unlessMissing))?.document
  }

  /** The name of the user who has this key. */
  async findOwner(id: string): Promise<string | undefined> {
    return (await this.call('listKeys', { childrenOf: id }).catch(unlessMissing))?.user
  }

  async close(): Promise<void> {
    await this.#session.close(closeMs)
    this.#leader.close()
    await this.#env.net.close()
  }
}
