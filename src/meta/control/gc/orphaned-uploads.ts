/** Aborts the multipart uploads of deleted buckets. Their parts then go through the trash like any manifest. */

import { emptyBytes } from '../../../base/bytes.ts'
import { sweptUploadsMax } from '../../../core/meta/uploads/uploads.ts'
import { StoreError } from '../../../model/errors.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import { type LeaderContext, Worker } from '../runtime/leader-context.ts'

const bucketsAtOnce = 256

export class OrphanedUploads {
  readonly #context: LeaderContext
  readonly #worker: Worker

  constructor(context: LeaderContext) {
    this.#context = context
    this.#worker = new Worker(context, 'abort the uploads of deleted buckets', () => this.#sweep())
  }

  /** At the start of a term, and when a bucket with open uploads was deleted. */
  wake(): void {
    if (this.#context.version >= s3Version) this.#worker.kick()
  }

  async #sweep(): Promise<void> {
    for (let from = 0; ;) {
      const buckets = await this.#context.queries.bucketsWithUploads(from, bucketsAtOnce)
      const last = buckets.at(-1)
      if (last === undefined) return
      for (const { number, record } of buckets) if (record.isDeleted) await this.#sweepBucket(number)
      from = last.number + 1
    }
  }

  async #sweepBucket(bucket: number): Promise<void> {
    for (;;) {
      this.#worker.progressed()
      const uploads = await this.#context.queries.multipartUploads(bucket, emptyBytes, emptyBytes, sweptUploadsMax)
      if (uploads.length === 0) return
      const reply = await this.#context.propose({ kind: 'sweepUploads', bucket, uploads })
      if (!reply.ok) throw new StoreError(reply.code, `abort the uploads of a deleted bucket: ${reply.message}`)
    }
  }
}
