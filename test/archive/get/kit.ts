/** A simulated secure cluster with an archive in memory, and an archiver that runs only `archive get`. */

import { getRunner } from '../../../src/archive/get/runner.ts'
import { makePoint } from '../../../src/archive/run/make-point.ts'
import { openArchive } from '../../../src/archive/store/open.ts'
import type { Point } from '../../../src/archive/types.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { getJobName, type GetState, getStateOf, newGetJob } from '../../../src/model/archive/get.ts'
import { type ArchiveAccess, newArchiveJob } from '../../../src/model/archive/spec.ts'
import { Supervisor } from '../../../src/replication/jobs/supervisor.ts'
import { identityCompressor, MemoryArchiveFiles, MemoryScratch } from '../../../src/sim/archive/fakes.ts'
import { RingCluster } from '../../meta/keys/kit.ts'

const access = {
  place: { origin: 'http://store.test', bucket: 'archive', prefix: '' },
  credentials: { accessKeyId: 'id', secretAccessKey: 'secret' },
} as ArchiveAccess

export class GetCluster extends RingCluster {
  readonly archived = new MemoryArchiveFiles(() => this.#env.clock.wallMs())
  readonly #env = { ...this.process({ tls: true }), crypto: nodeCrypto, compressor: identityCompressor }

  point(excluded: string[] = []): Promise<Point> {
    return makePoint(this.#env, {
      store: this.admin,
      archive: openArchive(this.#env, { files: this.archived, masterKeys: this.keysOf('m1') }),
      scratch: new MemoryScratch(),
      excluded,
      lockMs: 0,
      rate: 0,
      damaged: [],
      confirmLease: async () => {},
      onProgress: () => {},
      signal: new AbortController().signal,
    })
  }

  runArchiver(holder: string, masterKeys: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const env = this.#env
    const runner = getRunner({
      env,
      masterKeys: async () => masterKeys,
      openFiles: () => this.archived,
      scratch: () => new MemoryScratch(),
    })
    return new Supervisor({ env, store: this.admin, holder, runners: { 'archive-get': runner } }).run(signal)
  }

  /** `before` runs once the job exists, and before the archiver with the keys starts. */
  async get(
    source: string,
    into: string,
    point = 'latest',
    before?: () => Promise<void>,
  ): Promise<GetState & { missing: string[] }> {
    const [{ jobs }, stop] = [this.admin.admin, new AbortController()]
    let job = await jobs.create(newGetJob(into, { archive: 'main', point, source, isVolume: false }))
    await before?.()
    const running = this.runArchiver('a', this.keysOf('m1'), stop.signal)
    for (let polls = 0; !job.paused; polls++) {
      if (polls > 300) throw new Error(`the job does not end: ${job.flows[0]?.error}`)
      job = await this.sleep(50).then(() => jobs.get(getJobName(into)))
    }
    const missing: string[] = []
    for await (const { key, reason } of jobs.notes(job, 'parked')) missing.push(`${key}: ${reason}`)
    stop.abort()
    await running
    await jobs.remove(job)
    return { ...getStateOf(job), missing }
  }
}

export function onArchive(test: (cluster: GetCluster) => Promise<void>): () => Promise<void> {
  return async () => {
    const cluster = new GetCluster('required')
    cluster.admin = await cluster.start()
    await cluster.run(cluster.admin.admin.jobs.create(newArchiveJob('main', access)))
    await cluster.run(test(cluster))
  }
}
