/**
 * `profile add|ls|rm|use`: names for the clusters that a user works with. These commands never contact a cluster.
 */

import type { Command } from 'commander'
import type { SecuritySettings } from '../../config/client-security.ts'
import { Profiles } from '../../config/profiles.ts'
import { isAddress, metaAddresses } from '../../model/address.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { environmentOf, type Surroundings, warn } from '../context.ts'
import { examples, table } from '../format.ts'
import { type ProfileSecurityFlags, securityToStore } from './profile-security.ts'

interface ProfileFlags extends ProfileSecurityFlags {
  readonly json?: boolean
  readonly meta?: string
  readonly replace?: boolean
  readonly none?: boolean
}

interface Result {
  readonly value: unknown
  readonly text: string
}

/** What may be shown of a profile's settings: never the secret. */
function shown({ ca, credentials, certificate }: SecuritySettings): {
  ca?: string
  accessKeyId?: string
  cert?: string
} {
  const source = (text: string): string => (text.includes('-----BEGIN') ? '(in the profile)' : text)
  return {
    ...(ca === undefined ? {} : { ca: source(ca) }),
    ...(credentials === undefined ? {} : { accessKeyId: credentials.accessKeyId }),
    ...(certificate === undefined ? {} : { cert: source(certificate.cert) }),
  }
}

async function add(profiles: Profiles, name: string, flags: ProfileFlags, surroundings: Surroundings): Promise<Result> {
  const meta = metaAddresses(flags.meta ?? '')
  if (meta.length === 0) throw new StoreError('USAGE', 'a profile needs meta nodes: give --meta host:port,...')
  const invalid = meta.find((address) => !isAddress(address))
  if (invalid !== undefined) throw new StoreError('USAGE', `--meta ${quote(invalid)} is not host:port`)
  const security = await securityToStore(flags, surroundings)
  profiles.add(name, { meta, ...security }, flags.replace === true)
  const { ca, accessKeyId, cert } = shown(security)
  const parts = [
    meta.join(','),
    ca && `CA ${ca}`,
    accessKeyId && `access key ${accessKeyId}`,
    cert && `certificate ${cert}`,
  ]
  return {
    value: { name, meta, ...shown(security) },
    text: `saved profile ${name}: ${parts.filter(Boolean).join(', ')}`,
  }
}

function list(profiles: Profiles, surroundings: Surroundings): Result {
  const defaultName = profiles.defaultName()
  const entries = profiles.names().flatMap((name) => {
    try {
      const profile = profiles.get(name)
      return [{ name, meta: profile.meta, default: name === defaultName, ...shown(profile) }]
    } catch (error) {
      warn(surroundings, asStoreError(error, 'read a profile').message)
      return []
    }
  })
  const hasSecurity = entries.some(({ ca, accessKeyId, cert }) => (ca ?? accessKeyId ?? cert) !== undefined)
  const header = ['PROFILE', 'DEFAULT', 'META', ...(hasSecurity ? ['IDENTITY', 'CA'] : [])]
  const rows = entries.map(({ name, default: isDefault, meta, ca = '', accessKeyId, cert = '' }) =>
    [name, isDefault ? 'yes' : '', meta.join(','), accessKeyId ?? cert, ca].slice(0, header.length),
  )
  const none = 'no profiles: add one with "holdfast profile add NAME --meta host:port"'
  return { value: { profiles: entries }, text: rows.length === 0 ? none : table(header, rows) }
}

function use(profiles: Profiles, name: string | undefined, flags: ProfileFlags): Result {
  if ((name === undefined) !== (flags.none === true)) throw new StoreError('USAGE', 'give a profile name or --none')
  profiles.setDefault(name)
  const text = name === undefined ? 'there is no default profile now' : `the default profile is ${name}`
  return { value: { default: name ?? null }, text }
}

export function addProfileCommands(program: Command, surroundings: Surroundings): void {
  const profiles = new Profiles(environmentOf(surroundings))
  const print = ({ json }: ProfileFlags, { value, text }: Result): void => {
    surroundings.stdout.write(`${json === true ? JSON.stringify(value) : text}\n`)
  }
  const profile = program
    .command('profile')
    .description('name the clusters that you work with, for --profile and HOLDFAST_PROFILE')
    .addHelpText(
      'after',
      examples(
        'holdfast profile add prod --meta m1.example,m2.example,m3.example',
        'holdfast profile add secure --meta m1.example --ca ca.crt --access-key ID < secret.txt',
        'holdfast status --profile prod',
        'holdfast sync photos holdfast://@prod/photos',
      ),
    )
  const subcommand = (usage: string, description: string): Command =>
    profile
      .command(usage)
      .description(description)
      .option('--json', 'print one JSON document on stdout')
      .option('--verbose', 'show the causes of an error')
  subcommand('add <name>', 'save the addresses, CA and access key of a cluster under a name')
    .option('--meta <host:port,...>', 'meta nodes of the cluster; the port defaults to 7400')
    .option('--ca <file>', "CA of the cluster's certificates (default: HOLDFAST_CA)")
    .option(
      '--access-key <id>',
      'access key (default: HOLDFAST_ACCESS_KEY); the secret comes from HOLDFAST_SECRET_KEY, stdin or a prompt',
    )
    .option('--cert <file>', "a node's certificate, in place of an access key")
    .option('--cert-key <file>', 'private key of --cert')
    .option('--replace', 'overwrite an existing profile')
    .action(async (name: string, flags: ProfileFlags) => print(flags, await add(profiles, name, flags, surroundings)))
  subcommand('ls', 'list the profiles').action((flags: ProfileFlags) => print(flags, list(profiles, surroundings)))
  subcommand('rm <profile>', 'remove a profile; its cluster is not touched').action(
    (name: string, flags: ProfileFlags) => {
      profiles.remove(name)
      print(flags, { value: { removed: name }, text: `removed profile ${name}` })
    },
  )
  subcommand('use [profile]', 'make a profile the default, for when nothing else names a cluster')
    .option('--none', 'clear the default profile')
    .action((name: string | undefined, flags: ProfileFlags) => {
      print(flags, use(profiles, name, flags))
      for (const variable of ['HOLDFAST_META', 'HOLDFAST_PROFILE']) {
        const isSet = (environmentOf(surroundings)[variable] ?? '') !== ''
        if (isSet && name !== undefined) warn(surroundings, `${variable} is set and overrides the default profile`)
      }
    })
}
