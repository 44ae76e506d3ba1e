/** The name, addresses and options of a machine that is restored after the loss of its whole data directory. */

import { existsSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import type { ConfigValues } from '../../../config/values.ts'
import type { MachineRecord } from '../../../core/meta/machines/schema.ts'
import { isLoopbackHost } from '../../../model/address.ts'
import { optionsWhere, withoutAdvertise } from '../../../server/start/client-options.ts'
import type { ServerState } from '../../../server/start/state-file.ts'
import { readCopy } from '../../../server/start/state-on-disks.ts'
import { addressesOf, choosePlace, keepPlace } from '../addresses.ts'
import { checkPorts, checkReachable } from '../checks/ports.ts'
import type { CheckedStart } from '../checks/start.ts'
import type { Layout } from '../child-arguments.ts'
import { serverSettings } from '../settings.ts'

type Options = ServerState['options']

export interface RestoredLayout extends Layout {
  /** The former options that the machine no longer has. */
  readonly left?: Options
}

/** The disks may be in another machine now. The restored record says where the old one was. */
const placeOptions = ['disk', 'advertise', 'machine', 'zone']
/** In a copy, these would lead to the original. */
const urlOptions = ['public-url', 'console-url']

/** Leaves out options whose file was lost too, together with the others of their group, such as `tls-`. */
function usable(options: Options, warn: (line: string) => void): Options {
  const groupOf = (name: string): string => /^(tls|oidc)-/.exec(name)?.[0] ?? name
  const entries = Object.entries(options).filter(([name]) => ![...placeOptions, ...urlOptions].includes(name))
  for (const name of urlOptions.filter((one) => options[one] !== undefined))
    warn(`this machine had --${name} ${String(options[name])}: unless this is a copy, give it again at the next start`)
  const lost = entries.filter(([, value]) => typeof value === 'string' && isAbsolute(value) && !existsSync(value))
  for (const [name, path] of lost)
    warn(`this machine had --${name} ${String(path)}, which is missing: give it again at the next start`)
  return Object.fromEntries(entries.filter(([name]) => !lost.some(([other]) => groupOf(other) === groupOf(name))))
}

async function optionsOnDisks({ disks, disksEnv }: CheckedStart, own: MachineRecord | undefined): Promise<Options> {
  const copies = await Promise.all(disks.map(({ path }) => readCopy(disksEnv, path).catch(() => undefined)))
  const [newest] = copies.flatMap((copy) => copy ?? []).sort((a, b) => (b.revision ?? 0) - (a.revision ?? 0))
  if (newest !== undefined) return withoutAdvertise(newest.options)
  // Release 0.4 left no copy. Only a single process has its nodes on loopback and S3 under further names.
  return own !== undefined && isLoopbackHost(own.host) && own.s3Names.length > 0 ? { single: 'on' } : {}
}

/** `own` is the restored cluster's record of this machine. Flags take precedence. Throws USAGE or PORT_IN_USE. */
export async function restoredLayout(
  checked: CheckedStart,
  values: ConfigValues,
  own: MachineRecord | undefined,
  warn: (line: string) => void,
): Promise<RestoredLayout> {
  if (checked.before !== undefined) return checked.layout
  const { options } = checked.state.current
  const former = Object.keys(options).length > 0 ? undefined : await optionsOnDisks(checked, own)
  const given = serverSettings(values, former === undefined ? options : usable(former, warn))
  const kept = own && (await keepPlace({ ...given, name: own.name }, values, own, undefined))
  const { settings, place } = kept ?? { settings: given, place: await choosePlace(given) }
  const addresses = addressesOf(settings, place)
  await checkPorts(addresses, { meta: true, storage: own?.storageIds.length ?? 1, waitMs: 0 })
  await checkReachable(addresses)
  const left = optionsWhere(former ?? {}, (name) => !placeOptions.includes(name) && !(name in settings.saved))
  return { settings, addresses, left }
}
