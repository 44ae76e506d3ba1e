/** `store.access` for each caller of a guarded Meta service at cluster version 4. */

import { createNodeEntropy } from '../../../src/drivers/system/entropy.ts'
import { issueSession } from '../../../src/meta/identity/session-token.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { Env } from '../../../src/ports/env.ts'
import { createAccess } from '../../../src/sdk/access/access.ts'
import type { Access } from '../../../src/sdk/api/access-types.ts'
import { type Client, type Connection, GuardKit, keyOf } from '../access/kit.ts'

export type Actor = Access & { readonly client: Client; readonly key: Credentials; readonly id: string }

const entropy = createNodeEntropy()

/** `ok`, or the code of the error. */
export function outcome(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ok',
    (error: Error & { code?: string }) => error.code ?? error.message,
  )
}

export async function working(...actors: Actor[]): Promise<boolean[]> {
  return Promise.all(actors.map(async (actor) => (await outcome(actor.whoAmI())) === 'ok'))
}

export function mayList(actor: Actor, bucket: string): Promise<string> {
  return outcome(actor.client.call('listObjects', { bucket }))
}

export class Team {
  readonly kit: GuardKit
  readonly clock: GuardKit['meta']['clock']
  readonly admin: Actor
  readonly gateway: Access['gateway']

  private constructor(kit: GuardKit) {
    this.kit = kit
    this.clock = kit.meta.clock
    this.admin = this.as(keyOf('admin'))
    const node = { cluster: 'c', role: 'gateway', node: 'g1', notBeforeMs: 0, notAfterMs: 2 ** 50 } as const
    this.gateway = this.#connect({ node }).gateway
  }

  static async open(version = 4): Promise<Team> {
    const kit = await GuardKit.open()
    await kit.meta.log.command({ kind: 'raiseVersion', version })
    await kit.addUser('admin', ['admin'])
    return new Team(kit)
  }

  #connect(connection: Connection): Access & { client: Client } {
    const client = this.kit.connect(connection)
    const env = { clock: this.clock, entropy } as Partial<Env> as Env
    return { ...createAccess(env, { call: (kind, request) => client.call(kind, request) }), client }
  }

  as(key: Credentials): Actor {
    return { ...this.#connect({ credentials: key }), key, id: key.accessKeyId }
  }

  async user(name: string, ...policies: string[]): Promise<Actor> {
    return this.as(await this.admin.users.add(name, { policies }))
  }

  async childOf(parent: Actor, ...Statement: object[]): Promise<Actor> {
    return this.as(await parent.keys.addOwn(Statement.length === 0 ? {} : { policy: { Statement } }))
  }

  async sessionOf(parent: Actor, ...Statement: object[]): Promise<Actor> {
    return this.as(await parent.assumeRole(Statement.length === 0 ? {} : { policy: { Statement } }))
  }

  /** Adds or changes the role `staff`. */
  async putRole(audience: string): Promise<void> {
    const settings = JSON.stringify({ audience })
    await this.kit.meta.log.command({
      kind: 'putRole',
      name: 'staff',
      settings,
      issuer: 'i',
      audience,
      user: '',
      groups: [],
      widens: '',
    })
  }

  /** An hour's session of the role `staff`, with the claim `sub` equal to `photos`. */
  login(name: string, groups: string[], isConsole: boolean): Actor {
    const { points } = this.kit.meta.machine
    const login = { role: points.roles()[0]!, groups, claims: '{"sub":"photos"}' }
    return this.as(
      issueSession({ security: this.kit.guard.deps.security, points }, entropy, {
        user: { name, number: points.user(name)!.number },
        expiresMs: this.clock.wallMs() + 3_600_000,
        name: '',
        parent: { kind: 'role', login, isConsole },
      }),
    )
  }
}
