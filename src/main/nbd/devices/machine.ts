/** What a machine must have before `volume attach` changes anything. Each error names the way on. */

import { existsSync, readFileSync } from 'node:fs'
import { release } from 'node:os'
import { StoreError } from '../../../model/errors.ts'
import { runProgram } from '../../server/systemd/system.ts'
import { nbdDevices, orElse } from './kernel.ts'
import { memoryFacts, memoryRisk } from './memory.ts'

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

/** Loads the kernel's module. Throws USAGE. */
export async function prepareDevices(volume: string): Promise<void> {
  const refusal = (why: string): StoreError =>
    new StoreError(
      'USAGE',
      `${why}. For the URI of a QEMU guest, run: sudo holdfast volume attach ${volume} --no-device`,
    )
  await checkQemuNbd()
  if (nbdDevices().length === 0) await runProgram('modprobe', 'nbd', 'nbds_max=64').catch(() => undefined)
  if (nbdDevices().length === 0)
    throw refusal(`the kernel module nbd cannot be loaded: run "${ownInstallCommands().module}"`)
  const risk = memoryRisk(await memoryFacts())
  if (risk !== undefined) throw refusal(risk)
}
