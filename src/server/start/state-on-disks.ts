/**
 * Keeps a copy of the saved state on each disk. A data directory that has lost its state, or that was rolled back to
 * before a disk was added, learns from there what the machine has.
 *
 * Invariant: only the machine's own disks are believed or written to.
 */

import { equalBytes } from '../../base/bytes.ts'
import { isOwnDisk, type Owner, restartCommand } from './assign-disks.ts'
import { askDisk, type DisksEnv, inspectDisk } from './inspect-disks.ts'
import type { SavedState } from './saved-state.ts'
import { decodeState, encodeState, type ServerState } from './state-file.ts'

const copyName = 'server.json'

interface OwnDisk {
  readonly path: string
  readonly nodeId: string
  readonly copy: ServerState | undefined
}

export async function readCopy(env: DisksEnv, path: string): Promise<ServerState | undefined> {
  const bytes = await askDisk(env, path, env.paths.files(path).read(copyName))
  return bytes && decodeState(bytes, `${path}/${copyName}`, [])
}

async function ownDisks(env: DisksEnv, owner: Owner, paths: readonly string[]): Promise<OwnDisk[]> {
  const read = async (path: string): Promise<OwnDisk[]> => {
    const disk = await inspectDisk(env, path)
    if (!isOwnDisk(disk, owner)) return []
    return [{ path, nodeId: disk.nodeId, copy: await readCopy(env, path).catch(() => undefined) }]
  }
  return (await Promise.all([...new Set(paths)].map(read))).flat()
}

function revisionOf(state: ServerState | undefined): number {
  return state?.revision ?? 0
}

/** The newest copy above `revision` on these disks, and on those that it names. */
async function newerCopy(
  env: DisksEnv,
  owner: Owner,
  paths: readonly string[],
  revision: number,
): Promise<ServerState | undefined> {
  const [newest] = (await ownDisks(env, owner, paths))
    // The paths in the copy of a disk that has moved may lead to the disks of a clone.
    .flatMap(({ path, copy }) => (copy !== undefined && path in copy.disks && revisionOf(copy) > revision ? copy : []))
    .sort((a, b) => revisionOf(b) - revisionOf(a))
  return newest && ((await newerCopy(env, owner, Object.keys(newest.disks), revisionOf(newest))) ?? newest)
}

/** True if both name the same disks, in any order. */
export function isSameList(a: readonly string[], b: readonly string[] | undefined): boolean {
  return a.length === b?.length && a.every((path) => b.includes(path))
}

/** Completes `state` from the disks at `paths`. Writes nothing. */
export async function recallState(
  env: DisksEnv,
  state: SavedState,
  owner: Owner,
  { dir, paths }: { readonly dir: string; readonly paths: readonly string[] },
): Promise<void> {
  const { options, disks } = state.current
  const before = Object.keys(disks)
  const copy = await newerCopy(env, owner, paths, revisionOf(state.current))
  if (copy === undefined) return
  const listed = Object.keys(copy.disks)
  if (!state.exists) {
    state.assume(copy)
    state.warnings.push(`${dir}/server.json is missing or damaged, and is rebuilt from its copy on the disks`)
  } else if (before.length === 0) {
    // A join or a restore has just been given its disks. One of them may have held data and be unmounted now.
    state.assume({ disks: Object.fromEntries(Object.entries(copy.disks).filter(([path]) => paths.includes(path))) })
  } else if (listed.some((path) => !before.includes(path))) {
    // The other options stay, because they may name files that were rolled back too.
    state.assume({ options: { ...options, disk: listed }, disks: copy.disks, outdatedDisks: before })
    state.assume({ addedDisks: copy.addedDisks, removedDisks: copy.removedDisks })
    const advice = `If you start it with --disk, name them all: "${restartCommand(dir, listed)}"`
    state.warnings.push(`${dir} is older than its disks. This machine has the disks ${listed.join(', ')}. ${advice}`)
  }
}

/** Saves `change` and the disks that hold data now, and copies the state to them. */
export async function recordState(
  env: DisksEnv,
  state: SavedState,
  owner: Owner,
  paths: readonly string[],
  change: Partial<ServerState>,
): Promise<void> {
  const own = await ownDisks(env, owner, paths)
  const entries = paths.flatMap((path): [string, string][] => {
    const id = own.find((disk) => disk.path === path)?.nodeId ?? state.current.disks[path]
    return id === undefined ? [] : [[path, id]]
  })
  const next = { ...state.current, ...change, disks: Object.fromEntries(entries) }
  const layoutOf = ({ options, disks }: ServerState): string => JSON.stringify([options, disks])
  const states = [state.current, ...own.flatMap(({ copy }) => copy ?? [])]
  const revision = Math.max(1, ...states.map((one) => revisionOf(one) + Number(layoutOf(one) !== layoutOf(next))))
  await state.update({ ...change, disks: next.disks, revision })
  const bytes = encodeState(state.current)
  const outdated = own.filter(({ copy }) => copy === undefined || !equalBytes(encodeState(copy), bytes))
  // The node of a full or failing disk reports it, and the next start tries again.
  await Promise.allSettled(outdated.map(({ path }) => askDisk(env, path, env.paths.files(path).write(copyName, bytes))))
}
