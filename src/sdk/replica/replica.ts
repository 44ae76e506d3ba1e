/** `store.replica`: the pairing of a bucket, and its versions as two paired buckets compare them. */

import type { holdfast } from '../../wire/messages.ts'
import type { Replica, ReplicaVersion, VersionName } from '../api/replication/replica-types.ts'
import type { CallLimits } from '../api/types.ts'
import { checkRecord } from '../call/shapes.ts'
import type { Call } from '../call/trace.ts'
import { checkText, checkWholeNumber } from '../call/validate.ts'
import { listMs, type ObjectDeps } from '../objects.ts'
import { runCall } from './calls.ts'
import { checkVersionName, pairingOf, replicaVersionOf } from './entries.ts'
import { Imports } from './imports.ts'
import { openCurrent, openSource } from './source.ts'

type Change = holdfast.v1.ChangePairingRequest.$Properties

export function createReplica(deps: ObjectDeps): Replica {
  const { meta } = deps.upload
  /** `request` runs inside the operation, so that a bad argument rejects instead of throwing. */
  const change = (bucket: string, options: CallLimits, request: () => Change): Promise<holdfast.v1.PairingReply> =>
    runCall(deps, options ?? {}, 'configure bucket', { bucket }, (call) => {
      checkRecord(options as unknown, 'the options')
      const { id = '', ...rest } = request()
      checkText(id, 'the id of the pairing')
      return meta.call('changePairing', { bucket, id, ...rest }, call)
    })
  const find = async (bucket: string, name: VersionName, call: Call): Promise<ReplicaVersion | undefined> => {
    checkVersionName(bucket, name)
    const request = { bucket, prefix: name.key, versionId: name.versionId }
    const [entry] = (await meta.call('listReplicaVersions', request, call)).entries
    return entry && replicaVersionOf(entry)
  }
  return {
    pairing: (bucket, options = {}) =>
      runCall(deps, options, 'get bucket', { bucket }, async (call) => {
        const reply = await meta.call('getPairing', { name: bucket }, call)
        return reply.terms ? pairingOf(reply) : undefined
      }),
    pair: (bucket, terms, options = {}) =>
      change(bucket, options, () => {
        checkRecord(terms as unknown, 'the terms')
        const { id, side, role, prefix, twoWay, peer } = terms
        for (const [name, value] of Object.entries({ role, prefix, peer })) checkText(value, name)
        return { id, pair: { id, side: whole(side, 'side'), role, prefix, twoWay: twoWay === true, peer } }
      }).then(pairingOf),
    unpair: async (bucket, options = {}) => {
      await change(bucket, options, () => ({ id: options.id ?? '', unpair: {} }))
    },
    promote: (bucket, options) =>
      change(bucket, options, () => ({ id: options.id, promote: { forced: options.forced === true } })).then(pairingOf),
    setRole: (bucket, options) =>
      change(bucket, options, () => {
        const { id, role, failovers, generation } = options
        checkText(role, 'role')
        return {
          id,
          setRole: { role, failovers: whole(failovers, 'failovers'), generation: whole(generation, 'generation') },
        }
      }).then(pairingOf),
    reportDelivered: async (bucket, options) => {
      await change(bucket, options, () => {
        const { id, generation, cursor } = options
        checkText(cursor, 'cursor')
        const parked = Array.from(options.parked ?? [], (hash) => whole(hash, 'parked'))
        return { id, reportDelivered: { generation: whole(generation, 'generation'), cursor, parked } }
      })
    },
    open: async (bucket, options) => {
      const stranded = options?.stranded === true
      const reply = await change(bucket, options, () => ({
        id: options.id,
        open: { generation: whole(options.generation, 'generation'), stranded },
      }))
      return new Imports(deps, bucket, { pairing: pairingOf(reply), epoch: reply.epoch, stranded })
    },
    version: (bucket, name, options = {}) =>
      runCall(deps, options, 'head', { bucket, key: name?.key }, (call) => find(bucket, name, call)),
    current: (bucket, key, options = {}) =>
      runCall(deps, options, 'get', { bucket, key }, (call) => openCurrent(deps, bucket, key, options, call)),
    read: (bucket, name, options = {}) =>
      runCall(deps, options, 'get', { bucket, key: name?.key }, (call) =>
        openSource(deps, { bucket, name, options, find: () => find(bucket, name, call) }, call),
      ),
    async *versions(bucket, options = {}) {
      const { prefix = '' } = options
      for (let from = { after: options.after ?? '', afterSequence: options.afterSequence ?? 0 }; ;) {
        const request = { bucket, prefix, ...from }
        const { entries, hasMore } = await runCall(deps, options, 'list versions', { bucket }, (call) => {
          checkText(prefix, 'prefix')
          checkText(request.after, 'after')
          checkWholeNumber(request.afterSequence, 'afterSequence')
          return meta.call('listReplicaVersions', request, { ...call, attemptMs: listMs })
        })
        for (const entry of entries) yield replicaVersionOf(entry)
        const last = entries.at(-1)
        if (!hasMore || last === undefined) return
        from = { after: last.key, afterSequence: last.sequence }
      }
    },
  }
}

function whole(value: number, what: string): number {
  checkWholeNumber(value, what)
  return value
}
