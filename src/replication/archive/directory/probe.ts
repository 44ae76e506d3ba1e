/** Checks that a directory can keep an archive, and marks it. Each refusal for its place or content precedes the first write. */

import { equalBytes, toHex } from '../../../base/bytes.ts'
import { markerName, randomNameBytes, temporaryFolder } from '../../../core/archive/names.ts'
import type { DirectoryTest, TestedDirectory } from '../../../model/archive/directory-test.ts'
import { type ArchiveLocation, locationOf } from '../../../model/archive/location.ts'
import type { DirectoryPlace } from '../../../model/archive/place.ts'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import type { Directory, PathLocation } from '../../../ports/archive/directory.ts'
import type { ArchiveFiles } from '../../../ports/archive/files.ts'
import { checkOwner, claimArchive, signsOfUse, takeOverPrefix, type Writer } from '../owner.ts'
import { type DirectoryEnv, directoryArchiveFiles, putFile } from './files.ts'
import { absence, identify, markerOf, noArchiveIn } from './marker.ts'

export interface DirectoryProbe extends DirectoryTest {
  readonly writer: Writer
  /** The data directory and the data disks of this machine. */
  readonly dataPaths: readonly string[]
}

/** What a filesystem, a NAS or a desktop puts on an empty disk. */
const ofEmptyDisk =
  /^(lost\+found|System Volume Information|\$RECYCLE\.BIN|[#@](recycle|snapshot|eaDir)|\.(snapshots?|zfs|Trash.*|fseventsd|Spotlight-V100|DS_Store))$/i

function refuse(message: string): never {
  throw new StoreError('CONDITION_FAILED', message)
}

async function checkLocation(
  directory: Directory,
  { place, dataPaths, sharedFilesystem }: DirectoryProbe,
): Promise<ArchiveLocation> {
  const own = await directory.locate('.')
  if (own === undefined) throw absence(`${place.path} was unmounted during the test`)
  let shared: string | undefined
  const data: PathLocation[] = []
  for (const path of dataPaths) {
    const other = await directory.locate(path)
    if (other !== undefined && `${own.path}/`.startsWith(`${other.path}/`))
      refuse(`${place.path} is inside ${path}, which holds data of this cluster: use another disk or a share`)
    if (other !== undefined) data.push(other)
    if (other?.filesystem === own.filesystem) shared ??= `the filesystem of ${path}`
  }
  // That is where an empty mount point is.
  if ((await directory.locate('/'))?.filesystem === own.filesystem) shared ??= 'the root filesystem'
  if (shared === undefined || sharedFilesystem === true) return locationOf(own.medium, data)
  const ways = 'mount its disk or share. If it really belongs there, add --shared-filesystem'
  refuse(`${place.path} is on ${shared}, and would be lost with it: ${ways}`)
}

async function requireEmpty(directory: Directory, path: string): Promise<void> {
  for (const { name } of await directory.entries('')) {
    // An interrupted test leaves this folder.
    const isLeftOver =
      `${name}/` === temporaryFolder &&
      (await directory.entries(temporaryFolder)).every((one) => one.name.endsWith('.tmp'))
    if (!isLeftOver && !ofEmptyDisk.test(name))
      refuse(`${path} holds other files, such as ${quote(name)}: create an empty folder for the archive`)
  }
}

async function tryFile({ entropy }: DirectoryEnv, files: ArchiveFiles, path: string): Promise<void> {
  const name = `probes/${toHex(entropy.bytes(randomNameBytes))}.probe`
  const content = entropy.bytes(64)
  await files.put(name, [content], 0)
  const read = await files.get(name, { offset: 8, length: 16 })
  await files.remove(name)
  if (!equalBytes(read, content.subarray(8, 24))) refuse(`${path} returns other bytes than those that were written`)
}

/** The caller closes the directory with the signal. */
export async function probeDirectory(
  env: DirectoryEnv,
  probe: DirectoryProbe,
  signal: AbortSignal,
): Promise<TestedDirectory> {
  const { use, writer } = probe
  const { path, id: wanted } = probe.place
  const adds = use === 'write' || use === 'check'
  const directory = await env.directories.open(path, signal, adds)
  // All steps use the directory that was checked, whatever is mounted meanwhile.
  const same = { ...env, directories: { ...env.directories, open: async () => directory } }
  const filesAt = (place: DirectoryPlace): ArchiveFiles => directoryArchiveFiles(same, place, signal, true)
  const found = await identify(directory, path)
  if (found === undefined && !adds) throw noArchiveIn(path)
  if (wanted !== undefined && found?.id !== wanted) throw absence(`${path} holds another archive`)
  if (found !== undefined && use === 'read') return { place: found, ...(await signsOfUse(filesAt(found), writer)) }
  const location = await checkLocation(directory, probe)
  if (found === undefined) await requireEmpty(directory, path)
  else if (adds) await checkOwner(filesAt(found), writer)
  if (use === 'check') return { place: { path, id: found?.id }, isForeign: false, newestPointMs: 0, location }
  const place = { path, id: found?.id ?? toHex(env.entropy.bytes(randomNameBytes)) }
  if (found?.id === undefined) await putFile(env, directory, markerName, [markerOf(place.id)])
  const files = filesAt(place)
  await tryFile(env, files, path)
  await (use === 'write' ? claimArchive(files, writer) : takeOverPrefix(files, writer))
  return { place, location, ...(await signsOfUse(files, writer)) }
}
