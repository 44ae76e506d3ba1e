/** Keeps metadata backups on this machine's disks while it is a member. Members are spread over machines and zones. */

import { type Assignment, memberAddresses } from '../../model/enrollment/machines.ts'
import type { Env } from '../../ports/env.ts'
import { certificateOf } from './child-arguments.ts'
import { withOwnClient } from './own-client.ts'
import type { ServerSettings } from './settings.ts'

export class MemberBackups {
  readonly #env: Pick<Env, 'clock' | 'log'>
  readonly #settings: ServerSettings
  readonly #changes = new EventTarget()
  #running: { readonly id: string; readonly stop: AbortController } | undefined
  #facts = ''

  constructor(env: Pick<Env, 'clock' | 'log'>, settings: ServerSettings) {
    this.#env = env
    this.#settings = settings
  }

  /** Call it with each new assignment. The call that starts the backups resolves when they have stopped. */
  async follow(assignment: Assignment, sealedCaKey: string | undefined): Promise<void> {
    const { member, name: machine } = assignment
    // After a rotation, the newest backup must open with the new master key.
    const facts = JSON.stringify([assignment.members, sealedCaKey])
    if (facts !== this.#facts) this.#changes.dispatchEvent(new Event('change'))
    this.#facts = facts
    const id = member?.state === 'member' ? member.id : undefined
    if (id === this.#running?.id) return
    void this.stop()
    if (id === undefined) return
    const stop = new AbortController()
    this.#running = { id, stop }
    const { disks, backupMs: intervalMs } = this.#settings
    const { keepBackups } = await import('../backups/keep-backups.ts')
    await withOwnClient(this.#env, memberAddresses(assignment), certificateOf(this.#settings, 'meta', id), (store) =>
      keepBackups({ store, machine, disks, intervalMs, changes: this.#changes, log: this.#env.log }, stop.signal),
    )
  }

  /** A start has nothing to wait for, because backups are taken in the background. */
  async ready(): Promise<void> {}

  async stop(): Promise<void> {
    this.#running?.stop.abort()
    this.#running = undefined
  }
}
