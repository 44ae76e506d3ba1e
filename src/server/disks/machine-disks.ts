/**
 * Adds, replaces, reopens and drops the disks of a running machine.
 *
 * Invariants: no file of a disk is deleted. A new disk gets its identity here, while its node is stopped, so the node never has
 * to accept an empty directory. After a crash at any step, repeating the change completes it.
 */

import { Mutex } from '../../base/async/mutex.ts'
import { toHex } from '../../base/bytes.ts'
import type { DiskChange, DiskChanged } from '../../model/disks/changes.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import { writeIdentity } from '../../storage/engine/recovery/identity-file.ts'
import { isOwnDisk } from '../start/assign-disks.ts'
import { askDisk, inspectDisk } from '../start/inspect-disks.ts'
import type { SavedState } from '../start/saved-state.ts'
import type { ServerState } from '../start/state-file.ts'
import { recordState } from '../start/state-on-disks.ts'
import { changeRefused, checkPath, type PathEnv } from './check-path.ts'

const trialName = 'write-trial'

export interface MachineDisksParts {
  readonly env: PathEnv & { readonly entropy: Entropy }
  readonly dir: string
  readonly state: SavedState
  readonly assignment: () => Pick<Assignment, 'name' | 'clusterId' | 'storageIds'>
  /** The disks of each storage node, which its next start reads. */
  readonly nodes: Map<string, readonly string[]>
  /** Stops the node, and starts it again whatever `whileStopped` does. */
  readonly restart: (node: string, whileStopped: () => Promise<void>) => Promise<void>
  readonly onChange: (paths: readonly string[]) => void
}

export class MachineDisks {
  readonly #parts: MachineDisksParts
  readonly #changing = new Mutex()

  constructor(parts: MachineDisksParts) {
    this.#parts = parts
  }

  get #paths(): string[] {
    return [...this.#parts.nodes.values()].flat()
  }

  /** Saves `change`, the disks at `paths` and their mount points. */
  async save(paths: readonly string[], change: Partial<ServerState>): Promise<void> {
    const { env, state, assignment } = this.#parts
    const locate = async (path: string): Promise<[string, string][]> => {
      if (!isOwnDisk(await inspectDisk(env, path), assignment())) return []
      return [[path, await askDisk(env, path, env.mountPointOf(path))]]
    }
    const found = await Promise.all(paths.map((path) => locate(path).catch(() => [])))
    const mountPoints = { ...state.current.mountPoints, ...Object.fromEntries(found.flat()) }
    await recordState(env, state, assignment(), paths, { ...change, mountPoints })
  }

  change(change: DiskChange): Promise<DiskChanged> {
    return this.#changing.run(async () => {
      const { nodes, assignment, restart } = this.#parts
      const { node, open, drop } = change
      const { name } = assignment()
      if (change.ownerOf !== undefined) return { restartsNode: false, owner: await this.#ownerOf(change.ownerOf) }
      const own = nodes.get(node)
      if (own === undefined)
        throw changeRefused(`machine ${name} does not run node ${node}: restart its server with --disk`)
      let diskId = await this.#check(change)
      const restartsNode = open?.openIds.includes(diskId ?? '') === false || own.includes(drop ?? '')
      if (restartsNode && open !== undefined && diskId !== undefined) await this.#tryWrite(open.path)
      if (!restartsNode || change.checkOnly === true)
        return { diskId, restartsNode, dataDirectory: await this.#dataBeside(change.leaving) }
      await restart(node, async () => {
        // The mount may have changed while the node stopped.
        if (open !== undefined) diskId = (await this.#check(change)) ?? (await this.#create(node, open.path))
        await this.#record(change, own)
      })
      return { diskId, restartsNode }
    })
  }

  async #ownerOf(path: string): Promise<string | undefined> {
    const { env, nodes, assignment } = this.#parts
    const disk = await inspectDisk(env, path)
    return isOwnDisk(disk, assignment()) ? disk.nodeId : [...nodes].find(([, paths]) => paths.includes(path))?.[0]
  }

  /** After an error, ext4 can refuse every write and still look writable. Such a disk serves reads only until its node stops. */
  async #tryWrite(path: string): Promise<void> {
    const { env, assignment } = this.#parts
    const files = env.paths.files(path)
    try {
      await askDisk(env, path, files.write(trialName, new Uint8Array(1)))
      await askDisk(env, path, files.remove(trialName))
    } catch (error) {
      const { code, message } = asStoreError(error, `write to ${path}`)
      // A full disk opens.
      if (code === 'NO_SPACE') return
      const advice =
        'If it has the only copy of objects, download them now. Then check its filesystem, and mount it again'
      throw changeRefused(`${assignment().name}:${path} refuses writes, so nothing was changed: ${message}. ${advice}`)
    }
  }

  async #dataBeside(path: string | undefined): Promise<string | undefined> {
    const { env, dir, state } = this.#parts
    return path !== undefined && state.current.mountPoints?.[path] === (await env.mountPointOf(dir)) ? dir : undefined
  }

  async #check({ node: nodeId, open }: DiskChange): Promise<string | undefined> {
    const { env, dir, state, nodes, assignment } = this.#parts
    if (open === undefined) return undefined
    const { name: machine, clusterId } = assignment()
    const paths = this.#paths
    if (paths.includes(open.path) && nodes.get(nodeId)?.includes(open.path) !== true)
      throw changeRefused(`${machine}:${open.path} is a disk of another storage node: give another path`)
    const { mountPoints = {} } = state.current
    return await checkPath(env, { machine, dir, owner: { clusterId, nodeId }, paths, mountPoints }, open)
  }

  async #create(nodeId: string, path: string): Promise<string> {
    const { env, assignment } = this.#parts
    const diskId = toHex(env.entropy.bytes(16))
    // The node stores the current incarnation when it registers.
    const identity = { diskId, clusterId: assignment().clusterId, nodeId, clusterIncarnation: 1 }
    const written = writeIdentity(env.paths.files(path), identity, (bytes, out, at) =>
      env.hasher.sumInto(bytes, out, at),
    )
    await askDisk(env, path, written)
    return diskId
  }

  async #record({ node, open, drop }: DiskChange, own: readonly string[]): Promise<void> {
    const { state, nodes, onChange } = this.#parts
    const before = state.current
    const added = open === undefined || own.includes(open.path) ? [] : [open.path]
    const changed = (paths: readonly string[]): string[] => [...paths.filter((path) => path !== drop), ...added]
    const paths = changed(this.#paths)
    const removed = Object.entries(before.removedDisks ?? {}).filter(([path]) => path !== open?.path)
    try {
      await this.save(paths, {
        // An empty list is no valid option. `removedDisks` overrides the old one.
        options: paths.length === 0 ? before.options : { ...before.options, disk: paths },
        addedDisks: changed(before.addedDisks ?? []),
        removedDisks: Object.fromEntries(drop === undefined ? removed : [...removed, [drop, node]]),
      })
    } catch (error) {
      state.assume({ addedDisks: undefined, removedDisks: undefined, ...before })
      throw error
    }
    nodes.set(node, changed(own))
    onChange(paths)
  }
}
