/** The options of a server on which its clients depend. A restored machine and a further machine need them too. */

import { shellWord } from '../../base/shell-word.ts'
import { isDnsName } from '../../model/endpoint/names.ts'
import type { ServerState } from './state-file.ts'

type Options = ServerState['options']

/** A restore takes these over. The options of one group work only together. */
export const restoredGroups: readonly (readonly string[])[] = [
  ['single'],
  ['listen'],
  ['port'],
  ['s3-port'],
  ['s3-tls'],
  ['s3-name'],
  ['tls-cert', 'tls-key'],
  ['s3-config'],
]

/** In a trial, the URLs would lead to the original. An identity provider grants access, so a person must confirm it. */
export function needsConfirmation(name: string): boolean {
  return name === 'public-url' || name === 'console-url' || name.startsWith('oidc-')
}

export function optionsWhere(options: Options, isWanted: (name: string) => boolean): Options {
  return Object.fromEntries(Object.entries(options).filter(([name]) => isWanted(name)))
}

/** For a machine that gets another `--advertise`. Its clients may call the old name, so the certificate keeps that. */
export function withoutAdvertise({ advertise, ...options }: Options): Options {
  if (typeof advertise !== 'string' || !isDnsName(advertise)) return options
  return { ...options, 's3-name': [...new Set([...[options['s3-name'] ?? []].flat().map(String), advertise])] }
}

/** What a point records. `isClosed`: no other machine reaches the nodes, which is all that `--single` means to others. */
export function clientOptionsOf(saved: Options, isClosed: boolean): Options {
  return optionsWhere(withoutAdvertise(saved), (name) =>
    name === 'single' ? isClosed : restoredGroups.flat().includes(name) || needsConfirmation(name),
  )
}

/** What must be equal on all servers, so that a client can use any of them. */
export function sharedOptionsOf(saved: Options): Options {
  return optionsWhere(saved, (name) => ['port', 's3-port', 's3-tls', 's3-name'].includes(name))
}

/** The options as words of a shell command. */
export function flagsOf(options: Options): string[] {
  return Object.entries(options).flatMap(([name, value]) => {
    if (name === 'single') return value === 'on' ? ['--single'] : []
    // The only duration is saved in milliseconds.
    const words = name === 'backup-interval' ? [`${String(value)}ms`] : [value].flat().map(String)
    return [`--${name}`, ...words.map(shellWord)]
  })
}
