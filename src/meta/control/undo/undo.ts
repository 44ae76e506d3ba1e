/** Connects the controllers of undo in a term. */

import type { Deletes } from '../gc/deletes.ts'
import type { Garbage } from '../gc/garbage.ts'
import type { Repair } from '../repair/repair.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { SnapshotExpiry } from '../volumes/snapshot-expiry.ts'
import { type WipeParts, Wipes } from '../wipes/wipes.ts'
import { UndoDamage } from './damage.ts'
import { UndoExpiry } from './expiry.ts'
import { KeptBytes } from './kept-bytes.ts'
import { KeptMarks } from './kept-marks.ts'
import { UndoQueues } from './queues.ts'
import { type SpareParts, SpareReplicas } from './spare-replicas.ts'
import { UndoSpace } from './undo-space.ts'

interface Parts extends SpareParts, WipeParts {
  readonly garbage: Garbage
  readonly repair: Repair
  readonly space: { readonly warnings: { isMetaShort(): boolean } }
}

export class Undo {
  readonly queues: UndoQueues
  readonly expiry: UndoExpiry
  readonly damage: UndoDamage
  readonly marks: KeptMarks
  readonly spares: SpareReplicas
  readonly space: UndoSpace
  readonly isMetaShort: () => boolean
  readonly wipes: Wipes
  readonly #snapshots: SnapshotExpiry
  readonly #bytes: KeptBytes
  readonly #garbage: Garbage

  constructor(context: LeaderContext, parts: Parts, deletes: Deletes) {
    const { topology, garbage, repair, space } = parts
    this.wipes = new Wipes(context, parts, deletes)
    const queues = (this.queues = new UndoQueues(context))
    const bytes = (this.#bytes = new KeptBytes(context, topology, queues))
    this.#garbage = garbage
    this.isMetaShort = () => space.warnings.isMetaShort()
    this.expiry = new UndoExpiry(context, queues, this.isMetaShort)
    this.#snapshots = new SnapshotExpiry(context)
    this.damage = new UndoDamage(context, topology)
    this.marks = new KeptMarks(context, queues, () => repair.queue.size > 0 || !repair.queue.unlisted.isEmpty)
    const spares = (this.spares = new SpareReplicas(context, parts, this.marks))
    const trimmed = (): void => this.bytesChanged(Number.POSITIVE_INFINITY)
    this.space = new UndoSpace(context, { topology, trash: garbage.manifests, queues, bytes, spares, trimmed })
    garbage.usage.surveyUndo = () => bytes.refresh().then(() => topology.disks.values())
  }

  start(): void {
    this.wipes.start()
    this.expiry.start()
    this.marks.start()
    this.#snapshots.start()
  }

  queueChanged(bucket: number, bytes: number): void {
    this.queues.changed(bucket)
    this.expiry.schedule()
    this.marks.queueChanged()
    this.bytesChanged(bytes)
  }

  bytesChanged(bytes: number): void {
    this.#bytes.changed(bytes)
    this.#garbage.usage.changed()
  }
}
