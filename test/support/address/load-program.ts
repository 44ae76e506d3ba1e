/** Clients of the AWS SDK with its default timeouts. Each puts a new object and reads it back. They run on a client machine. */

import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { GetObjectCommand, PutObjectCommand, S3Client, type S3ClientConfig } from '@aws-sdk/client-s3'
import { content } from '../content.ts'
import type { LoadResult } from '../endpoint/load.ts'

/** Each is answered when every client has had three more successful rounds. `stop` gets a LoadResult. */
export type LoadCommand = S3ClientConfig | 'stop'

const sizes = [100, 4096, 100_000, 1_000_000]
const bucket = 'photos'

class Load {
  readonly #rounds = [0, 0, 0, 0]
  readonly #result = { acknowledged: 0, failures: [] as string[], lost: [] as string[], outageMs: 0 }
  readonly #running: Promise<unknown>
  #isStopped = false

  constructor(config: S3ClientConfig) {
    this.#running = Promise.all(this.#rounds.map((_, index) => this.#run(new S3Client(config), index)))
  }

  async #run(client: S3Client, index: number): Promise<void> {
    const result = this.#result
    let lastMs: number | undefined
    const succeeded = (): void => {
      result.outageMs = Math.max(result.outageMs, performance.now() - (lastMs ?? performance.now()))
      lastMs = performance.now()
    }
    for (let number = index; !this.#isStopped; number++) {
      const [object, body] = [{ Bucket: bucket, Key: randomUUID() }, content(number, sizes[number % sizes.length]!)]
      try {
        await client.send(new PutObjectCommand({ ...object, Body: body }))
        result.acknowledged++
        succeeded()
        const got = await client.send(new GetObjectCommand(object))
        if (Buffer.compare(await got.Body!.transformToByteArray(), body) !== 0) result.lost.push(object.Key)
        succeeded()
        this.#rounds[index]!++
      } catch (error) {
        process.stderr.write(`client ${index}: ${String(error)}\n`)
        result[(error as Error).name === 'NoSuchKey' ? 'lost' : 'failures'].push(String(error))
      }
      await pause(60)
    }
    client.destroy()
  }

  async steady(): Promise<void> {
    this.#rounds.fill(0)
    while (this.#rounds.some((count) => count < 3)) await pause(20)
  }

  async stop(): Promise<LoadResult> {
    this.#isStopped = true
    await this.#running
    return this.#result
  }
}

let load: Load

async function obey(command: LoadCommand): Promise<void> {
  if (typeof command === 'object') load = new Load(command)
  await load.steady()
  process.send!(command === 'stop' ? await load.stop() : {})
}

// oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
process.on('message', (command: LoadCommand) => void obey(command))
