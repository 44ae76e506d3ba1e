/**
 * The simulated operator. Replaces meta nodes that lost their disk, adds and removes members, transfers leadership,
 * sets quotas, and drains and maintains storage nodes. Uses the admin API, one action at a time.
 *
 * It follows the documentation. It removes a healthy member only if there are more members than at bootstrap and none
 * is lost. It keeps two bootstrap addresses valid, because the other processes are configured with them. It retries
 * unfinished changes.
 */

import type { MetaHost } from './meta-host.ts'
import type { MetaCaller } from '../clients/meta-caller.ts'
import type { Seeded } from '../world/seed.ts'
import { metaMethods } from '../../wire/methods.ts'

export const operatorKinds = ['transfer', 'churn', 'quota'] as const
/**
 * Runs only on request. Adding it to the random selection would change the run of every seed, including regression
 * seeds.
 */
export const nodeModeKind = 'node-mode'
export type OperatorKind = (typeof operatorKinds)[number] | typeof nodeModeKind

/** A change of the membership waits for the new node to catch up. */
const changeMs = 30_000
/** Members beyond those of the founding. */
const extraMax = 1

export interface OperatorOptions {
  readonly caller: MetaCaller
  readonly random: Seeded
  readonly metas: readonly MetaHost[]
  /** Ids of the storage nodes. */
  readonly storages: readonly string[]
  readonly bucket: string
  readonly founding: number
  /** Creates another meta node with an empty directory, without starting it. */
  readonly spare: () => MetaHost
  readonly note: (text: string) => void
}

export class Operator {
  readonly #options: OperatorOptions
  #busy: Promise<void> | undefined
  /** A quota may be set. */
  #bounded = false
  /** Storage nodes that may not be active. */
  readonly #directed = new Set<string>()
  /** Nodes to add or remove, until the cluster confirms the change. */
  readonly #toAdd = new Set<MetaHost>()
  readonly #toRemove = new Set<MetaHost>()
  /** Nodes that rejoin with an empty directory after their removal. */
  readonly #toRevive = new Set<MetaHost>()

  constructor(options: OperatorOptions) {
    this.#options = options
  }

  /** Starts an action unless one is in progress. The promise rejects if the action fails. */
  strike(kind: OperatorKind, failed: (error: unknown) => void): void {
    if (this.#busy !== undefined) return
    this.#busy = this.#begin(kind)
      .catch(failed)
      .finally(() => {
        this.#busy = undefined
      })
  }

  #begin(kind: OperatorKind): Promise<void> {
    if (kind === 'transfer') return this.#transfer()
    if (kind === 'quota') return this.#quota()
    return kind === 'churn' ? this.#churn() : this.#directNode()
  }

  /** Finishes pending changes, replaces lost nodes and removes quotas. */
  async settle(): Promise<void> {
    while (this.#busy !== undefined) await this.#busy
    if (this.#bounded) {
      await this.#mustAsk('lift the quota', async () => {
        const bounds = { bucket: this.#options.bucket, bytesMax: 0, objectsMax: 0 }
        return (await this.#options.caller.ask(metaMethods.setQuota, bounds)).reply !== undefined
      })
    }
    for (const node of this.#directed) {
      await this.#mustAsk(`activate ${node}`, async () => await this.#direct(node, 'activate'))
    }
    for (const meta of this.#options.metas) if (meta.gone && !meta.removed) this.#replace(meta)
    await this.#mustAsk('change the membership', async () => {
      await this.#finishChanges()
      return this.#toAdd.size === 0 && this.#toRemove.size === 0
    })
  }

  /** Repeats `step` until it returns true. The caller enforces the timeout. */
  async #mustAsk(what: string, step: () => Promise<boolean>): Promise<void> {
    for (;;) {
      if (await step()) return
      this.#options.note(`${what}: ${this.#options.caller.trouble}`)
      await this.#options.caller.wait(200)
    }
  }

  async #transfer(): Promise<void> {
    const { caller, random, metas } = this.#options
    const to = random.chance(0.5) ? '' : random.pick(metas).host.id
    const { reply } = await caller.ask(metaMethods.transferLeadership, { to }, 2000, 2000)
    this.#options.note(`transfer to ${to}: ${reply?.leader ?? caller.trouble}`)
  }

  /** Sets a quota that is low enough to be reached, or removes it. */
  async #quota(): Promise<void> {
    const { caller, random, bucket } = this.#options
    const bounds = random.chance(0.5)
      ? { bytesMax: 20_000 + random.below(200_000), objectsMax: 0 }
      : { bytesMax: 0, objectsMax: 1 + random.below(6) }
    this.#bounded = true
    const { reply } = await caller.ask(metaMethods.setQuota, { bucket, ...bounds }, 2000)
    this.#options.note(`quota ${JSON.stringify(bounds)}: ${reply === undefined ? caller.trouble : 'set'}`)
  }

  /** Drains or maintains one node at a time. With more, placement could fail through no fault of the cluster. */
  async #directNode(): Promise<void> {
    const { random, storages } = this.#options
    const [away] = this.#directed
    if (away !== undefined) {
      if (await this.#direct(away, 'activate')) this.#directed.delete(away)
      return
    }
    const node = random.pick(storages)
    this.#directed.add(node)
    await this.#direct(node, random.chance(0.6) ? 'drain' : 'maintenance')
  }

  async #direct(node: string, action: 'activate' | 'drain' | 'maintenance'): Promise<boolean> {
    const { caller, random, note } = this.#options
    const forMs = action === 'maintenance' ? random.below(4000) + 1 : 0
    const { reply } = await caller.ask(metaMethods.directNode, { node, action, forMs, force: true }, 4000, 4000)
    note(`${action} ${node}: ${reply?.done === true ? 'done' : caller.trouble}`)
    return reply?.done === true
  }

  async #churn(): Promise<void> {
    const { random, metas, founding } = this.#options
    if (this.#toAdd.size + this.#toRemove.size > 0) return await this.#finishChanges()
    const members = metas.filter((meta) => !meta.removed)
    const lost = members.find((meta) => meta.gone)
    if (lost !== undefined) this.#replace(lost)
    else if (members.length < founding + extraMax) this.#add()
    else this.#remove(random.pick(members.filter((meta) => this.#maySpare(meta))))
    await this.#finishChanges()
  }

  /** Replaces a node, under a new id or under the same id with an empty directory. */
  #replace(lost: MetaHost): void {
    const spare = this.#options.random.chance(0.5) && this.#maySpare(lost)
    this.#remove(lost)
    if (spare) this.#add()
    else this.#toRevive.add(lost)
  }

  /** Keeps two of the bootstrap addresses valid. */
  #maySpare(meta: MetaHost): boolean {
    const { metas, founding } = this.#options
    const left = metas.slice(0, founding).filter((one) => !one.removed && one !== meta)
    return left.length >= 2
  }

  #add(): void {
    const meta = this.#options.spare()
    meta.joining = true
    meta.start()
    this.#toAdd.add(meta)
  }

  #remove(meta: MetaHost): void {
    // From now on the node may learn of its removal and exit.
    meta.removed = true
    this.#toRemove.add(meta)
  }

  /** Removes before adding: a lost member counts against the quorum until it is removed. */
  async #finishChanges(): Promise<void> {
    for (const meta of this.#toRemove) {
      const { reply, error } = await this.#options.caller.ask(
        metaMethods.removeMetaMember,
        { id: meta.host.id, force: true },
        changeMs,
        changeMs,
      )
      const out = reply !== undefined || error?.code === 'NOT_FOUND'
      this.#options.note(`remove ${meta.host.id}: ${out ? 'done' : this.#options.caller.trouble}`)
      if (!out) return
      this.#toRemove.delete(meta)
      if (meta.host.alive) meta.crash()
      meta.gone = true
      if (!this.#toRevive.delete(meta)) continue
      meta.revive()
      this.#toAdd.add(meta)
    }
    for (const meta of this.#toAdd) await this.#addNow(meta)
  }

  /** Makes one attempt. If it is rejected, follows the error's advice before the next. */
  async #addNow(meta: MetaHost): Promise<void> {
    const { caller, note } = this.#options
    const { id } = meta.host
    if (!meta.host.alive) meta.start()
    const request = { id, address: meta.address }
    const { reply, error } = await caller.ask(metaMethods.addMetaMember, request, changeMs, changeMs)
    const inside = reply?.catchingUp === false || error?.code === 'ALREADY_EXISTS'
    note(`add ${id}: ${inside ? 'done' : caller.trouble}`)
    if (inside) {
      this.#toAdd.delete(meta)
      meta.joining = false
    } else if (error?.code === 'CONDITION_FAILED' && error.message.includes('meta remove')) {
      // It lost its directory while it was being added.
      await caller.ask(metaMethods.removeMetaMember, { id, force: true }, changeMs, changeMs)
    } else if (error?.code === 'CONDITION_FAILED' && error.message.includes('empty')) {
      // A leader that failed partway left its entry in the new node's log.
      meta.revive()
    }
  }
}
