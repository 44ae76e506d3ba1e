/** Tells any caller which node this is. A ping on an open stream costs much less than a call. */

import { StoreError } from '../../model/errors.ts'
import type { NetServer } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'

const unreadBytesMax = 1024

export function serveIdentity(server: NetServer, identity: () => holdfast.v1.IdentifyReply.$Properties): void {
  server.unary(storageMethods.identify, () => Promise.resolve(identity()))
  server.stream(storageMethods.ping, (stream) => {
    stream.onMessage(() => {
      if (stream.traffic().queuedBytes > unreadBytesMax)
        stream.destroy(new StoreError('OVERLOADED', 'ping: too many answers are unread'))
      else stream.send(identity())
    })
    stream.onEnd(() => stream.end())
    stream.onClose(() => undefined)
  })
}
