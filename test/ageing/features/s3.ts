/** Overwrites, deletes and reads through the S3 gateways, which keep their connections to the cluster for the whole run. */

import { StoreError } from '../../../src/model/errors.ts'
import { ObjectModel, type Versions } from '../../soak/checks/object-model.ts'
import type { RawReply } from '../../support/s3/requests.ts'
import type { Context, Feature } from '../types.ts'

const bucket = 'over-s3'
const keys = 20

export function s3({ cluster, tally, random, pace }: Context): Feature {
  const model = new ObjectModel()

  async function send(method: string, key: string, body?: string): Promise<RawReply> {
    const machine = cluster.running[random.below(cluster.running.length)] ?? cluster.machines[0]!
    const reply = await machine.s3(method, `/${bucket}/${key}`, body).catch((error: unknown) => {
      throw new StoreError('UNAVAILABLE', String(error))
    })
    if (reply.status < 300 || reply.code === 'NoSuchKey') return reply
    throw new StoreError(reply.status === 503 ? 'UNAVAILABLE' : 'INTERNAL', `${reply.status} ${reply.text}`)
  }

  function observe(key: string, found: Versions, startMs: number): void {
    model.observe(key, found, { startMs, endMs: Date.now() })
    if (model.findings.length > 0) throw new Error(`in the bucket ${bucket}, ${model.findings.join('; ')}`)
  }

  async function request(): Promise<void> {
    const [key, startMs] = [String(random.below(keys)), Date.now()]
    const { status, text } = await send('GET', key)
    observe(key, status === 200 ? [text] : [], startMs)
    if (model.settled(key) === undefined) return
    const body = random.chance(0.2) ? undefined : String(random.next())
    const change = model.change(key, body === undefined ? [] : [body], Date.now())
    await send(body === undefined ? 'DELETE' : 'PUT', key, body)
    change.acknowledged()
    tally.count('changes over S3')
  }

  return {
    required: { 'changes over S3': [10, 10] },
    prepare: () => cluster.store.buckets.create(bucket),
    loops: [{ pauseMs: 500, step: () => pace().then(() => cluster.attempt('an S3 request', request)) }],
    check: async (store) => {
      const startMs = Date.now()
      const found = new Map<string, Versions>()
      for await (const { key } of store.list(bucket))
        found.set(key, [Buffer.from(await (await store.get(bucket, key)).bytes()).toString()])
      for (let key = 0; key < keys; key++) observe(String(key), found.get(String(key)) ?? [], startMs)
    },
  }
}
