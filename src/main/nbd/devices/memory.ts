/** Whether a mount on this machine is safe when memory is short (docs/design/volumes.md#devices). */

import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { fileURLToPath } from 'node:url'
import { runProgram, serverUnit } from '../../server/systemd/system.ts'
import { orElse, processIds, processName } from './kernel.ts'

const flusherName = 'holdfast-io-flusher'
const flusher = fileURLToPath(new URL(`../../../../../deploy/${flusherName}`, import.meta.url))
const nodeNames = ['hf-server', 'hf-up', 'hf-meta', 'hf-witness', 'hf-storage']
/** PF_MEMALLOC_NOIO, which PR_SET_IO_FLUSHER sets. */
const noIoFlag = 0x80000
/** What Linux reports on a machine of 2 GiB, after the firmware and a crash kernel have taken theirs. */
const memoryBytesMin = 1.5 * 2 ** 30

export interface MemoryFacts {
  readonly memoryBytes: number
  readonly canSetFlusher: boolean
  /** What `systemctl show` prints for the server's unit. Empty if that neither runs nor starts at boot. */
  readonly serverUnit: string
  /** The nodes that run without PR_SET_IO_FLUSHER. */
  readonly exposed: readonly { readonly name: string; readonly pid: string; readonly isInUnit: boolean }[]
}

export async function memoryFacts(): Promise<MemoryFacts> {
  const read = (pid: string, file: string): string => orElse(() => readFileSync(`/proc/${pid}/${file}`, 'utf8'), '')
  // The flags are the seventh field after the name. A process that has ended has none.
  const isExposed = (pid: string): boolean => {
    const flags = read(pid, 'stat').split(') ')[1]?.split(' ')[6]
    return flags !== undefined && (Number(flags) & noIoFlag) === 0
  }
  const properties = '--property=ActiveState,UnitFileState,ExecStart,MemoryMax,MemoryHigh'
  const unit = await runProgram('systemctl', 'show', properties, serverUnit)
  return {
    memoryBytes: totalmem(),
    canSetFlusher: (await runProgram('sh', '-c', '"$0" true 2>&1 || echo failed', flusher).catch(String)) === '',
    serverUnit: /^(ActiveState=activ|UnitFileState=enabled)/m.test(unit) ? unit : '',
    exposed: processIds()
      .map((pid) => ({ pid, name: processName(pid) }))
      .filter(({ pid, name }) => nodeNames.includes(name) && isExposed(pid))
      .map((node) => ({ ...node, isInUnit: read(node.pid, 'cgroup').includes(`/${serverUnit}.service`) })),
  }
}

/** Why a mount could hang the machine, with the cure. Undefined if it is safe. */
export function memoryRisk({ memoryBytes, canSetFlusher, serverUnit: unit, exposed }: MemoryFacts): string | undefined {
  if (memoryBytes < memoryBytesMin)
    return `a device needs a machine with 2 GiB of memory, and this one has ${Math.floor(memoryBytes / 2 ** 20)} MiB`
  const risk = 'a mount could hang this machine when memory is short, because'
  if (!canSetFlusher) return `${risk} PR_SET_IO_FLUSHER cannot be set: it needs Linux 5.6, Perl and CAP_SYS_RESOURCE`
  const restart = 'run "sudo holdfast upgrade --roll --restart"'
  if (unit !== '' && !unit.includes(flusherName))
    return `${risk} the unit ${serverUnit} is old or has its own ExecStart: install that of this release, and ${restart}`
  if (/^Memory(Max|High)=\d/m.test(unit))
    return `${risk} the unit ${serverUnit} has a memory limit: remove MemoryMax and MemoryHigh, and ${restart}`
  const node = exposed.find(({ isInUnit }) => !isInUnit) ?? exposed[0]
  if (node === undefined) return undefined
  const advice = node.isInUnit ? restart : `stop it, or start it through ${flusherName}`
  return `${risk} ${node.name} (pid ${node.pid}) runs without PR_SET_IO_FLUSHER: ${advice}`
}
