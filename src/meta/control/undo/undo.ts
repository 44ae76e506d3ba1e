/** Connects the controllers of undo in a term. */

import type { Garbage } from '../gc/garbage.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { UndoExpiry } from './expiry.ts'
import { KeptBytes } from './kept-bytes.ts'
import { UndoQueues } from './queues.ts'
import { UndoSpace } from './undo-space.ts'

interface Parts {
  readonly topology: Topology
  readonly garbage: Garbage
  readonly space: { readonly warnings: { isMetaShort(): boolean } }
}

export class Undo {
  readonly queues: UndoQueues
  readonly expiry: UndoExpiry
  readonly space: UndoSpace
  readonly isMetaShort: () => boolean
  readonly #bytes: KeptBytes
  readonly #garbage: Garbage

  constructor(context: LeaderContext, { topology, garbage, space }: Parts) {
    const queues = (this.queues = new UndoQueues(context))
    const bytes = (this.#bytes = new KeptBytes(context, topology, queues))
    this.#garbage = garbage
    this.isMetaShort = () => space.warnings.isMetaShort()
    this.expiry = new UndoExpiry(context, queues, this.isMetaShort)
    this.space = new UndoSpace(context, { topology, trash: garbage.manifests, queues, bytes })
    garbage.usage.surveyUndo = () => bytes.refresh().then(() => topology.disks.values())
  }

  queueChanged(bucket: number, bytes: number): void {
    this.queues.changed(bucket)
    this.expiry.schedule()
    this.bytesChanged(bytes)
  }

  bytesChanged(bytes: number): void {
    this.#bytes.changed(bytes)
    this.#garbage.usage.changed()
  }
}
