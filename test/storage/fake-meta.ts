/** An in-memory stream from a storage node to a meta leader. The test plays the leader. */

import type { holdfast } from '../../src/wire/messages.ts'

export class MetaLine {
  /** Messages from the node, oldest first. */
  readonly sent: holdfast.v1.NodeMessage.$Properties[] = []
  say: (order: object) => void = () => undefined
  readonly net = {
    // A search for the leader gets no answer.
    open: (_address: string, { path }: { readonly path: string }) => ({
      destroy: () => undefined,
      send: (message: holdfast.v1.NodeMessage.$Properties) => !path.endsWith('/Attach') || this.sent.push(message) > 0,
      onMessage: (handler: (order: object) => void) => {
        if (path.endsWith('/Attach')) this.say = handler
      },
      onDrain: () => undefined,
      onClose: () => undefined,
    }),
  }

  /** The leader knows these disks as 1, 2, ... */
  register(ids: readonly string[]): void {
    const disks = ids.map((id, i) => ({ id, number: i + 1, generation: 1 }))
    this.say({ term: 1, registered: { clusterId: 'c'.repeat(32), disks, clusterVersion: 1, idsEnd: 0 } })
  }
}
