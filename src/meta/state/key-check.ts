/**
 * Makes sure that all meta nodes use one master key. The first leader that has a key records its check value. A node
 * with another key would issue capabilities that no storage node accepts, so it does not start, or it stops. A node
 * that writes its own key files keeps the recorded key first in them.
 *
 * In mode `off` only the first access key, job secret or default encryption records it. Until then nothing depends on the master key, and a restore needs none.
 */

import { type Command, encodeCommand } from '../../core/meta/schema/commands.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { securityVersion } from '../../model/access/security.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { Replicator } from '../common/types.ts'
import type { MetaMachine } from './machine.ts'
import { type KeyRing, keyRingOf } from '../keys/ring.ts'

const retryMs = 250

interface Parts {
  readonly machine: Pick<MetaMachine, 'points' | 'cluster' | 'onAccess' | 'onCluster'>
  readonly replicator: Pick<Replicator, 'propose' | 'barrier' | 'status' | 'clusterIncarnation'>
  /** The node has the wrong key and must stop. */
  fatal(reason: Error): void
}

/** `given` and `recorded` are check values. */
export function wrongMasterKey(
  given: string,
  recorded: string,
  ifLost: string,
  wanted = "the cluster's key",
): StoreError {
  const facts = `its check value is ${given}, and the cluster's is ${recorded}`
  return new StoreError(
    'UNAUTHENTICATED',
    `the master key is wrong: ${facts}. Give ${wanted}; if that is lost, ${ifLost}`,
  )
}

export function replaceAdvice(recorded: string): string {
  const loss = 'which makes objects that are encrypted under the old key unreadable'
  return `start all meta nodes with a new key and --replace-master-key ${recorded}, ${loss}. A cluster of holdfast server cannot do without its key`
}

export class MasterKeyGuard {
  readonly #env: Pick<Env, 'clock' | 'log' | 'security' | 'tasks'>
  readonly #parts: Parts
  readonly #ring: KeyRing
  /** The check value of the first key in the node's files. Undefined if it has no master key. */
  #check: string | undefined
  /** Set from the moment a step is due until it ends. */
  #timer: Timer | undefined
  #stopped = false

  constructor(env: Pick<Env, 'clock' | 'log' | 'security' | 'tasks'>, parts: Parts) {
    this.#env = env
    this.#parts = parts
    this.#ring = keyRingOf(env.security, parts.machine.points)
    this.#check = this.#ring.first?.check
  }

  /**
   * Call once the state is open. Throws UNAUTHENTICATED if the state records another key, unless it `predatesJoin`: a new
   * member need not have the keys of the entries that it replays.
   */
  start(predatesJoin: boolean): void {
    if (this.#check === undefined) return
    this.#reload()
    const wrong = this.#mismatch()
    if (wrong !== undefined && !predatesJoin) throw wrong
    this.#parts.machine.onAccess(() => this.#schedule(0))
    this.#parts.machine.onCluster(() => this.#schedule(0))
    this.#schedule(0)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  get #recorded(): string {
    return this.#parts.machine.points.access().masterKeyCheck
  }

  #reload(): void {
    try {
      this.#ring.reload()
    } catch {
      // The keys in memory decide. The file may have been a pipe, or removed after the start.
    }
  }

  #mismatch(): StoreError | undefined {
    if (this.#ring.current() !== undefined) return undefined
    return wrongMasterKey(this.#check ?? '', this.#recorded, replaceAdvice(this.#recorded))
  }

  get #isSettled(): boolean {
    if (this.#ring.current()?.check !== this.#recorded) return false
    return this.#check === this.#recorded || this.#env.security?.masterKeyFiles?.store === undefined
  }

  /** Steps repeat until the state records this node's key. */
  #schedule(delayMs: number): void {
    const version = this.#parts.machine.cluster()?.version ?? 0
    if (this.#stopped || this.#timer !== undefined || version < securityVersion || this.#isSettled) return
    if (this.#recorded === '' && this.#env.security?.configured === 'off') return
    this.#timer = this.#env.clock.after(delayMs, () => {
      taskOf(this.#env, 'check the master key')
        .run(() => this.#step())
        .catch((error: unknown) => {
          this.#env.log.debug('master key not confirmed', {
            reason: asStoreError(error, 'check the master key').message,
          })
        })
        .finally(() => {
          this.#timer = undefined
          this.#schedule(retryMs)
        })
    })
  }

  async #step(): Promise<void> {
    const { machine, replicator } = this.#parts
    if (this.#mismatch() !== undefined) {
      // A new member may be replaying entries from before the key was replaced.
      await replicator.barrier()
      this.#reload()
      const wrong = this.#mismatch()
      if (wrong === undefined || this.#stopped) return
      this.stop()
      return this.#parts.fatal(wrong)
    }
    if (this.#ring.current()?.check === this.#recorded) return this.#makeFirst()
    // After a recovery, the command that records it comes first (docs/RULES.md, rule 2).
    const isRecovering = (machine.cluster()?.incarnation ?? 0) < replicator.clusterIncarnation()
    if (replicator.status().role !== 'leader' || isRecovering) return
    const replaces = this.#env.security?.replacesMasterKey ?? ''
    const command: Command = {
      kind: 'recordMasterKey',
      // A new leader may not have checked the clocks yet.
      nowMs: 0,
      check: this.#check ?? '',
      replaces,
    }
    const reply = await replicator.propose(encodeCommand(command))
    if (reply.ok) this.#env.log.info('master key recorded', { check: command.check })
  }

  async #makeFirst(): Promise<void> {
    await this.#parts.replicator.barrier()
    const key = this.#ring.current()
    if (key === undefined) return
    await this.#env.security?.masterKeyFiles?.store?.makeFirst(key.masterKey)
    this.#check = key.check
  }
}
