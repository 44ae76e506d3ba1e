/** Gives a restored machine the options on which the original's clients depend. Those of the command come first. */

import { accessSync, constants } from 'node:fs'
import { savedServerOptions } from '../../../config/options/server.ts'
import { type ConfigValues, parseOption } from '../../../config/values.ts'
import { asStoreError } from '../../../model/errors.ts'
import { flagsOf, needsConfirmation, optionsWhere, restoredGroups } from '../../../server/start/client-options.ts'
import type { ServerState } from '../../../server/start/state-file.ts'

type Options = ServerState['options']

/** These show that further machines or processes are wanted, which a single process on loopback would prevent. */
function wantsMore({ byName, places }: ConfigValues): boolean {
  return byName['refill'] === 'later' || ['gateway-workers', 'storage-processes'].some((name) => name in places)
}

function isDecided(values: ConfigValues, name: string): boolean {
  if (name in values.places) return true
  return (name === 'single' || name === 'listen') && (wantsMore(values) || 'advertise' in values.places)
}

function withOptions(values: ConfigValues, options: Options): ConfigValues {
  const [byName, places] = [{ ...values.byName }, { ...values.places }]
  for (const option of savedServerOptions.filter(({ name }) => name in options)) {
    const place = `the original's --${option.name}`
    byName[option.name] = parseOption(option, options[option.name], place)
    places[option.name] = place
  }
  if ('s3-config' in options) accessSync(String(byName['s3-config']), constants.R_OK)
  return { ...values, byName, places }
}

/** Adds each group of `original` with which `check` passes. An option that does not work here never stops the restore. */
export async function withOriginalOptions(
  given: ConfigValues,
  original: Options,
  check: (values: ConfigValues) => Promise<unknown>,
  warn: (line: string) => void,
): Promise<ConfigValues> {
  let values = given
  for (const group of restoredGroups) {
    const options = optionsWhere(original, (name) => group.includes(name))
    if (Object.keys(options).length === 0 || group.some((name) => isDecided(given, name))) continue
    try {
      const next = withOptions(values, options)
      await check(next)
      values = next
    } catch (error) {
      warn(`cannot use the original's ${flagsOf(options).join(' ')}: ${asStoreError(error, 'check it').message}`)
    }
  }
  return values
}

/** The options that the machine still needs to replace the original. Where it listens is its own matter. */
export function optionsLeft(original: Options, saved: Options): Options {
  const isForClients = (name: string): boolean =>
    needsConfirmation(name) || (restoredGroups.flat().includes(name) && name !== 'single' && name !== 'listen')
  const isKnown = (name: string): boolean => savedServerOptions.some((option) => option.name === name)
  return optionsWhere(original, (name) => isKnown(name) && isForClients(name) && !(name in saved))
}
