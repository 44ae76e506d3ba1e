/** What a machine must have before `volume attach` changes anything. Each error names the way on. */

import { existsSync, readFileSync } from 'node:fs'
import { release } from 'node:os'
import { fileURLToPath } from 'node:url'
import { StoreError } from '../../../model/errors.ts'
import { fileNames } from '../../../server/enrollment/files.ts'
import { installedDirectory } from '../../discovery/candidates.ts'
import { runProgram } from '../../server/systemd/system.ts'
import { nbdDevices, orElse, processIds, processName } from './kernel.ts'

const flusher = fileURLToPath(new URL('../../../../../deploy/holdfast-io-flusher', import.meta.url))
const nodeProcesses = ['hf-server', 'hf-up', 'hf-meta', 'hf-witness', 'hf-storage']

/** The commands that install qemu-nbd and the module. `osRelease` is the text of /etc/os-release. */
export function installCommands(osRelease: string, kernel: string): { qemuNbd: string; module: string } {
  const families = osRelease.match(/^ID(_LIKE)?=.*/gm)?.join(' ') ?? ''
  if (/fedora|rhel/.test(families))
    return { qemuNbd: 'sudo dnf install qemu-img', module: `sudo dnf install kernel-modules-${kernel}` }
  const modules = families.includes('ubuntu') ? 'linux-modules-extra' : 'linux-image'
  return { qemuNbd: 'sudo apt install qemu-utils', module: `sudo apt install --reinstall ${modules}-${kernel}` }
}

function ownInstallCommands(): ReturnType<typeof installCommands> {
  return installCommands(
    orElse(() => readFileSync('/etc/os-release', 'utf8'), ''),
    release(),
  )
}

export function checkRoot(verb: string): void {
  if (process.geteuid?.() !== 0) throw new StoreError('USAGE', `volume ${verb} needs root: run the command with sudo`)
  if (existsSync('/run/systemd/system')) return
  throw new StoreError('USAGE', `volume ${verb} needs systemd: without it, serve the volume with "holdfast nbd"`)
}

export async function checkQemuNbd(): Promise<void> {
  await runProgram('qemu-nbd', '--version').catch((cause: unknown) => {
    throw new StoreError('USAGE', `qemu-nbd is missing: run "${ownInstallCommands().qemuNbd}"`, { cause })
  })
}

/** Also true for a server that is stopped, or runs in a container. */
function runsNode(): boolean {
  const isServer = existsSync(`${installedDirectory('/etc')}/security/${fileNames.record}`)
  return isServer || processIds().some((pid) => nodeProcesses.includes(processName(pid)))
}

/** Loads the kernel's module. Throws USAGE. */
export async function prepareDevices(volume: string, allowsDeadlock: boolean): Promise<void> {
  const refusal = (why: string): StoreError =>
    new StoreError(
      'USAGE',
      `${why}. For the URI of a QEMU guest, run: sudo holdfast volume attach ${volume} --no-device`,
    )
  // The nodes run without PR_SET_IO_FLUSHER, so they could wait for the device while it waits for them.
  if (runsNode()) throw refusal('a mount on a server can deadlock it when memory is short, so a server gets no device')
  // PR_SET_IO_FLUSHER prevents one known deadlock, but a small machine has hung with it too.
  if (!allowsDeadlock)
    throw refusal(
      'a mount beside the gateway can hang this machine when memory is short, so a device needs --allow-deadlock',
    )
  await checkQemuNbd()
  if (nbdDevices().length === 0) await runProgram('modprobe', 'nbd', 'nbds_max=64').catch(() => undefined)
  if (nbdDevices().length === 0)
    throw refusal(`the kernel module nbd cannot be loaded: run "${ownInstallCommands().module}"`)
  if ((await runProgram('sh', '-c', '"$0" true 2>&1 || echo failed', flusher)) !== '')
    throw refusal(
      'a mount could deadlock, because PR_SET_IO_FLUSHER cannot be set: it needs Linux 5.6, Perl and CAP_SYS_RESOURCE',
    )
}
