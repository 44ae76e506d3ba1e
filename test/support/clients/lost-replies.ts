/** Makes a client lose chosen replies of the Meta service, after the cluster has executed their calls. */

import { StoreError } from '../../../src/model/errors.ts'
import type { Duplex, NetClient } from '../../../src/ports/net.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { metaCalls, metaMethods } from '../../../src/wire/methods.ts'

/** What happens in place of the reply. */
export type Loss = 'the connection breaks' | 'nothing arrives' | 'the leader changes'

/** Decides on each reply, by the name of its call. */
export type ChooseLoss = (call: string) => Loss | undefined

type MetaStream = Duplex<holdfast.v1.MetaRequest.$Properties, holdfast.v1.MetaReply>

function intercept(stream: MetaStream, choose: ChooseLoss, changeLeader: (() => unknown) | undefined): void {
  const [send, onMessage] = [stream.send.bind(stream), stream.onMessage.bind(stream)]
  const calls = new Map<unknown, string | undefined>()
  stream.send = (request, sent) => {
    calls.set(
      request.call,
      Object.keys(request).find((field) => field in metaCalls),
    )
    return send(request, sent)
  }
  stream.onMessage = (handler) =>
    onMessage((reply) => {
      const call = calls.get(reply.call)
      const isRedirect = ['NOT_LEADER', 'NO_QUORUM', 'UNAVAILABLE'].includes(reply.error?.code ?? '')
      const loss = call === undefined || call === 'findLeader' || isRedirect ? undefined : choose(call)
      if (loss === undefined) return handler(reply)
      if (loss === 'nothing arrives') return
      const reset = (): void => stream.destroy(new StoreError('UNAVAILABLE', 'the connection was reset'))
      if (loss === 'the connection breaks') reset()
      else Promise.resolve(changeLeader?.()).then(reset, reset)
    })
}

export function losingReplies(net: NetClient, choose: ChooseLoss, changeLeader?: () => unknown): NetClient {
  return {
    call: net.call.bind(net),
    close: () => net.close(),
    open: (address, method) => {
      const stream = net.open(address, method)
      if (method.path === metaMethods.session.path) intercept(stream as MetaStream, choose, changeLeader)
      return stream
    },
  }
}

/** Loses the first reply of each call that `selects` accepts, and adds its name to `lost`. The repeat is answered. */
export function firstReplies(
  loss: Loss,
  selects: (call: string) => boolean,
  lost: Set<string> = new Set(),
): ChooseLoss {
  const unanswered = new Set<string>()
  return (call) => {
    if (unanswered.delete(call) || !selects(call)) return undefined
    unanswered.add(call)
    lost.add(call)
    return loss
  }
}
