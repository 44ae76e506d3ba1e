/** `holdfast volume attach` and `detach`. They act on this machine, through its own gateway. */

import type { Command } from 'commander'
import { ExitWith, parseTime, type Surroundings, warn } from '../../../cli/context.ts'
import { examples, showName } from '../../../cli/format.ts'
import { ioError } from '../../../config/private-file.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { checkVolumeName } from '../../../model/volumes.ts'
import type { AttachFlags } from './attach.ts'
import type { DetachFlags } from './detach.ts'

const noticeMs = 5000

interface Flags {
  readonly json?: boolean
  readonly timeout?: string
}

function withOutput(command: Command): Command {
  return command
    .option('--json', 'print one JSON document on stdout')
    .option('--timeout <time>', 'stop waiting after this time, for example 30s (default: wait out an outage)')
    .option('--verbose', 'show the causes of an error')
}

/** Runs `body` until Ctrl-C or --timeout, and prints `notice` if it takes long. */
async function runLocally<T>(
  surroundings: Surroundings,
  { timeout }: Flags,
  notice: string,
  body: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const controller = new AbortController()
  const late = new StoreError('TIMEOUT', `not done within --timeout ${timeout}: check "holdfast status" on a server`)
  const timers = [
    timeout === undefined ? undefined : setTimeout(() => controller.abort(late), parseTime(timeout, '--timeout')),
    setTimeout(() => surroundings.stderr.write(`holdfast: ${notice}\n`), noticeMs),
  ]
  const stopListening = surroundings.onInterrupt((exitCode) => controller.abort(new ExitWith(exitCode)))
  try {
    return await body(controller.signal)
  } catch (error) {
    controller.signal.throwIfAborted()
    if (!isStoreError(error)) throw ioError('configure', 'this machine', error)
    // The message may hold another machine's description of itself.
    throw new StoreError(error.code, showName(error.message), { cause: error.cause, details: error.details })
  } finally {
    for (const timer of timers) clearTimeout(timer)
    stopListening()
  }
}

function addAttach(parent: Command, surroundings: Surroundings): void {
  withOutput(parent.command('attach <name>'))
    .description('give a volume to this machine, and print its device or URI; needs root')
    .option('--key <dir>', 'install the key of "user add --volumes --save" for this and later commands')
    .option('--no-device', 'print a URI for QEMU instead of making a block device')
    .option('--boot', 'also attach the device at each boot')
    .option('--socket-for <user>', 'serve it on a fixed socket of this user instead, as the hook for libvirt does')
    .option('--force', 'take it from a machine that is running; its writer gets I/O errors')
    .option('--incoming', 'share it with the machine from which a guest migrates, until one of them detaches')
    .addHelpText(
      'after',
      examples('sudo holdfast volume attach vm1 --boot', 'sudo holdfast volume attach vm1 --key hv1 --no-device'),
    )
    .action(async (name: string, flags: AttachFlags & Flags) => {
      checkVolumeName(name)
      const { attachVolume } = await import('./attach.ts')
      const notice = `waiting for the cluster, or for the last user of ${name} to stay silent`
      const attached = await runLocally(surroundings, flags, notice, (signal) =>
        attachVolume(name, flags, signal, (message) => warn(surroundings, message)),
      )
      surroundings.stdout.write(`${flags.json ? JSON.stringify(attached) : (attached.device ?? attached.uri)}\n`)
      if (!flags.device && flags.socketFor === undefined && !flags.json) {
        const advice = 'add file.reconnect-delay=31536000 to its -drive, or a restart of the gateway fails the disk'
        surroundings.stderr.write(`holdfast: run QEMU as root, and ${advice}\n`)
      }
    })
}

function addDetach(parent: Command, surroundings: Surroundings): void {
  const command = withOutput(parent.command('detach <name>'))
  command
    .description('flush a volume that this machine has attached, and free it; needs root')
    .option('--force', 'also if it is in use or the cluster is away; unflushed writes may be lost')
    .addOption(command.createOption('--shutdown').hideHelp())
    .addHelpText('after', examples('sudo holdfast volume detach vm1'))
    .action(async (name: string, flags: DetachFlags & Flags) => {
      checkVolumeName(name)
      const { detachVolume } = await import('./detach.ts')
      const notice = `waiting for the last writes to ${name}`
      const detached = await runLocally(surroundings, flags, notice, (signal) => detachVolume(name, flags, signal))
      const { wasAttached, wasAtBoot, loss } = detached
      const text = wasAttached ? `detached volume ${name}` : `volume ${name} is not attached on this machine`
      const boot = wasAtBoot && !flags.shutdown ? '; it is no longer attached at boot' : ''
      surroundings.stdout.write(`${flags.json ? JSON.stringify(detached) : text + boot}\n`)
      if (loss !== null)
        throw new StoreError('DATA_LOST', `volume ${name} may lack writes that were not flushed: ${showName(loss)}`)
    })
}

export function addDeviceCommands(program: Command, surroundings: Surroundings): void {
  const parent = program.commands.find((command) => command.name() === 'volume') ?? program.command('volume')
  addAttach(parent, surroundings)
  addDetach(parent, surroundings)
}
