/** The jobs of the archiver, connected to their drivers. */

import { join, resolve } from 'node:path'
import { getRunner } from '../../archive/get/runner.ts'
import type { ArchiverPorts } from '../../archive/job/ports.ts'
import { whereArchiveIs } from '../../archive/job/presence.ts'
import { archiveRunner } from '../../archive/job/runner.ts'
import { smallLimitsVariable } from '../../config/environment.ts'
import { zlibCompressor } from '../../drivers/archive/compressor.ts'
import { openScratch } from '../../drivers/archive/scratch.ts'
import { nodeCrypto } from '../../drivers/system/crypto.ts'
import type { Env } from '../../ports/env.ts'
import { directoryTestRunner } from '../../replication/archive/directory/test-runner.ts'
import type { JobRunners } from '../../replication/jobs/supervisor.ts'
import { archiverDirectories as directories, openFiles } from './files.ts'
import { locateArchives } from './locate.ts'
import { rehearsalsIn } from './rehearsal/launch.ts'
import { jobFolder } from './scratch-folders.ts'
import { readServerOptions } from './server-options.ts'

export function archiverRunners(
  env: Env,
  directory: string,
  masterKeys: () => Uint8Array[],
  { dataPath: dataPaths = [], serverDir }: { readonly dataPath?: readonly string[]; readonly serverDir?: string },
): JobRunners {
  const ownPaths = dataPaths.map((path) => resolve(path))
  const ports: ArchiverPorts = {
    env: { ...env, crypto: nodeCrypto, compressor: zlibCompressor },
    masterKeys: async () => masterKeys(),
    openFiles: (access, signal) => openFiles(access, signal, true),
    directories,
    locate: locateArchives(directories, ownPaths),
    scratch: (job, use) => openScratch(join(directory, jobFolder(job), use)),
    serverOptions: serverDir === undefined ? undefined : () => readServerOptions(serverDir),
    pruneGraceMs: process.env[smallLimitsVariable] === 'on' ? 5000 : undefined,
  }
  return {
    archive: archiveRunner({ ...ports, rehearse: rehearsalsIn(ports.env, directory) }),
    'archive-get': whereArchiveIs(directories, getRunner(ports)),
    'archive-test': directoryTestRunner({ ...env, directories }, ownPaths),
  }
}
