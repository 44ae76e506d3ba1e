/** Keeps metadata backups on this machine's disks while it is a member. Members are spread over machines and zones. */

import type { Assignment } from '../../model/enrollment/machines.ts'
import type { Backups } from '../start/ports.ts'
import type { KeeperOptions } from './keep-backups.ts'

/** Calls `runKeeper` with a client that has the rights of the meta node `memberId`. Without one, calls `reportOldFiles`. */
export type KeepBackups = (
  member: { readonly memberId: string | undefined; readonly assignment: Assignment },
  options: Pick<KeeperOptions, 'machine' | 'changes' | 'onReady'>,
  signal: AbortSignal,
) => Promise<void>

export class MemberBackups implements Backups {
  readonly #keep: KeepBackups
  readonly #changes = new EventTarget()
  #running: { readonly id: string; readonly stop: AbortController } | undefined
  #ready = Promise.resolve()
  #ended = Promise.resolve()
  #facts = ''

  constructor(keep: KeepBackups) {
    this.#keep = keep
  }

  /** Call it with each new assignment. The call that starts the backups resolves when they have stopped. */
  async follow(assignment: Assignment, sealedCaKey: string | undefined): Promise<void> {
    const { member, name: machine } = assignment
    if (assignment.role === 'witness') return
    // After a rotation, the newest backup must open with the new master key.
    const facts = JSON.stringify([assignment.members, assignment.witnesses, sealedCaKey])
    if (facts !== this.#facts) this.#changes.dispatchEvent(new Event('change'))
    this.#facts = facts
    const memberId = member?.state === 'member' ? member.id : undefined
    // A restore changes the members, and any other machine must then report its files again.
    const id = memberId ?? facts
    if (id === this.#running?.id) return
    const stopped = this.stop()
    const stop = new AbortController()
    this.#running = { id, stop }
    let onReady = (): void => {}
    this.#ready = new Promise((resolve) => {
      onReady = resolve
    })
    if (memberId === undefined) onReady()
    // Two keepers must not write to one disk.
    const kept = stopped.then(() =>
      this.#keep({ memberId, assignment }, { machine, changes: this.#changes, onReady }, stop.signal),
    )
    this.#ended = kept.then(onReady, onReady)
    await kept
  }

  /** Begins a full backup, if this machine keeps any. */
  async takeSoon(): Promise<null> {
    this.#changes.dispatchEvent(new Event('change'))
    return null
  }

  /** Resolves when the disks have a backup and its journal, or if this machine keeps none. */
  ready(): Promise<void> {
    return this.#ready
  }

  /** Resolves when the journals have the last entries. */
  stop(): Promise<void> {
    this.#running?.stop.abort()
    this.#running = undefined
    return this.#ended
  }
}
