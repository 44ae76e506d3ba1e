/** The archiver's process: the real job, S3 client and lease. Its scratch files survive a crash, or are lost or damaged. */

import { archiveRunner } from '../../archive/job/runner.ts'
import type { ArchiveEnv } from '../../archive/types.ts'
import { assert } from '../../base/assert.ts'
import { type ArchiveAccess, inDirectory } from '../../model/archive/place.ts'
import type { ArchiveFiles } from '../../ports/archive/files.ts'
import type { OpenHttpClient } from '../../ports/http/client.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { directoryArchiveFiles } from '../../replication/archive/directory/files.ts'
import { directoryTestRunner } from '../../replication/archive/directory/test-runner.ts'
import { s3ArchiveFiles } from '../../replication/archive/files.ts'
import { Supervisor } from '../../replication/jobs/supervisor.ts'
import { S3Connection } from '../../replication/s3/connection.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { createClient } from '../../sdk/client.ts'
import { chunkBytes } from '../clients/store-worker.ts'
import { ClientHost } from '../cluster/client-host.ts'
import type { MemoryS3 } from '../s3/store.ts'
import { identityCompressor, MemoryScratch } from './fakes.ts'
import type { MemoryMountPoint } from './mount-point.ts'
import type { Site } from './site.ts'

type ArchivedSite = Pick<Site, 'env' | 'net' | 'fail' | 'random' | 'meta' | 'prefix' | 'keyFiles'>

interface Disks {
  readonly mountPoint: MemoryMountPoint
  /** Lets a checker see the calls. */
  watched?(files: ArchiveFiles): ArchiveFiles
}

/** Requests and responses wait on the clock of the process, so that its crash or pause stops them. */
export function openFiles(env: ArchiveEnv, s3: MemoryS3, access: ArchiveAccess, ended: AbortSignal): ArchiveFiles {
  const openHttp: OpenHttpClient = (...options) => ({
    send: async (request, signal) => {
      const travel = (): Promise<void> => sleep(env.clock, 1 + 10 * env.entropy.unit(), signal)
      await travel()
      try {
        return await s3.openHttp(...options).send(request, signal)
      } finally {
        await travel()
      }
    },
    close: () => undefined,
  })
  assert(!inDirectory(access), 'the archive is in a bucket')
  const { place, credentials } = access
  return s3ArchiveFiles(
    new S3Connection({ ...env, openHttp }, { ...place, credentials }),
    place.bucket,
    place.prefix,
    ended,
  )
}

/** It runs beside the meta node with this index, and reads its master keys. */
export function archiverHost(
  site: ArchivedSite,
  index: number,
  s3: MemoryS3,
  crypto: Crypto,
  disks?: Disks,
): ClientHost {
  const scratch = { cache: new MemoryScratch(), work: new MemoryScratch() }
  const random = site.random.fork('scratch')
  return new ClientHost(site, `${site.prefix}a${index + 1}`, (own, host) => {
    for (const { stored } of Object.values(scratch)) {
      for (const [name, bytes] of stored) {
        if (random.chance(0.1)) stored.delete(name)
        else if (random.chance(0.2)) bytes.fill(0, bytes.length >> 1)
      }
    }
    const env = { ...own, crypto, compressor: identityCompressor }
    const directories = disks?.mountPoint.directories(env)
    const archive = archiveRunner({
      env,
      masterKeys: async () => [...(site.keyFiles[index] ?? [])],
      openFiles: (access, signal) => {
        if (directories === undefined || !inDirectory(access)) return openFiles(env, s3, access, signal)
        const files = directoryArchiveFiles({ ...env, directories }, access.place, signal)
        return disks?.watched?.(files) ?? files
      },
      directories,
      scratch: (_job, use) => scratch[use],
    })
    const store = createClient(env, { meta: site.meta, chunkBytes })
    const tests = directories && { 'archive-test': directoryTestRunner({ ...env, directories }, []) }
    const supervisor = new Supervisor({ env, store, holder: host.id, runners: { archive, ...tests } })
    return { stopped: false, done: 0, trouble: '', run: () => supervisor.run(new AbortController().signal) }
  })
}
