/** Puts, deletes and reads the objects that the oracle tracks. */

import { equalBytes } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Seeded } from '../world/seed.ts'
import { bucket, closeAfter, type RecoveryContext } from './context.ts'
import type { Oracle, TrackedObject } from './oracle.ts'

const readMs = 5000

/** Uses a new client, as a command does. Resolves to undefined if the cluster refuses or does not answer. */
export async function tryCall<T>(context: RecoveryContext, call: (store: Store) => Promise<T>): Promise<T | undefined> {
  const store = context.connect()
  try {
    return await call(store)
  } catch (error) {
    return noteFailure(context, error)
  } finally {
    await store.close()
  }
}

function noteFailure({ world }: RecoveryContext, error: unknown): undefined {
  if (!isStoreError(error) || error.code === 'INTERNAL') throw error
  world.note('user', `${error.code}: ${error.message}`)
}

export class User {
  acknowledged = 0
  readonly #context: RecoveryContext
  readonly #oracle: Oracle
  readonly #random: Seeded

  constructor(context: RecoveryContext, oracle: Oracle) {
    this.#context = context
    this.#oracle = oracle
    this.#random = context.random.fork('user')
  }

  /** Puts a few objects. It may also delete one, so that the garbage collection has work. */
  async write(store: Store): Promise<void> {
    const { objects } = this.#oracle
    const random = this.#random
    if (objects.size > 3 && random.chance(0.3)) {
      const key = random.pick([...objects.keys()])
      objects.delete(key)
      await store.remove(bucket, [{ key }])
    }
    for (let left = 1 + random.below(4); left > 0; left--) {
      await this.#context.sleep(random.pick([0, 0, 600]))
      const object = this.#oracle.newObject(random)
      await store.put(bucket, object.key, object.body, { contentType: object.contentType })
      objects.set(object.key, { ...object, acknowledgedMs: this.#context.world.nowMs })
      this.#context.world.note('user', `has put ${object.key}`)
      this.acknowledged++
    }
  }

  /** The objects that the cluster does not list. Undefined if it does not answer. */
  unlisted(): Promise<TrackedObject[] | undefined> {
    return tryCall(this.#context, async (store) => {
      const missing = new Map(this.#oracle.objects)
      for await (const { key } of store.list(bucket, { timeoutMs: readMs })) missing.delete(key)
      return [...missing.values()]
    })
  }

  /** Throws if a read returns other bytes. */
  async unreadable(): Promise<TrackedObject[]> {
    const store = this.#context.connect()
    const failed = [...this.#oracle.objects.values()].map(async (object) => {
      const reading = store.get(bucket, object.key, { timeoutMs: readMs }).then((got) => got.bytes())
      const bytes = await reading.catch((error: unknown) => noteFailure(this.#context, error))
      if (bytes !== undefined && !equalBytes(bytes, object.body)) throw new Error(`${object.key} has other bytes`)
      return bytes === undefined ? [object] : []
    })
    return (await closeAfter(store, Promise.all(failed))).flat()
  }
}
