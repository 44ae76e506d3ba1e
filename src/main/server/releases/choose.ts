/** `holdfast upgrade --use`: chooses the release of this machine's next start. It needs no running server. */

import { statSync } from 'node:fs'
import { join } from 'node:path'
import { ioError } from '../../../config/private-file.ts'
import { notDone } from '../../../core/releases/plan.ts'
import { checkReleaseName, releaseProblem } from '../../../model/releases/release.ts'
import { chooseRelease } from '../../../server/releases/files.ts'
import { installedDirectory } from '../../discovery/candidates.ts'
import { becomeOwner } from '../../process/owner.ts'
import { hasReleaseTrees, installedReleases, releaseFiles } from './installed.ts'

function checkHasServer(dir: string): void {
  try {
    statSync(join(dir, 'security'))
  } catch (error) {
    const { message } = ioError('find a server in', dir, error)
    throw notDone(`${message}: use sudo, or run "holdfast upgrade --use RELEASE --dir DIR" with its data directory`)
  }
}

export async function useRelease(
  release: string,
  given: string | undefined,
  clusterVersionAt: (dir: string) => Promise<number>,
): Promise<void> {
  checkReleaseName(release)
  if (!hasReleaseTrees)
    throw notDone('only the package keeps several releases: install the one that you want, and restart the server')
  const dir = given ?? installedDirectory('/etc')
  checkHasServer(dir)
  const installed = installedReleases()
  const problem =
    releaseProblem(installed, release, 0) ?? releaseProblem(installed, release, await clusterVersionAt(dir))
  if (problem !== undefined)
    throw notDone(`${problem}: this machine has ${installed.map(({ name }) => name).join(', ')}`)
  // The server must be able to read the file, and root must follow no link that the server's user has made.
  becomeOwner(dir)
  await chooseRelease(releaseFiles(dir), release)
}
