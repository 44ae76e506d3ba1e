/** `policy`: stores, attaches and checks policies in the JSON grammar of AWS IAM. */

import { createReadStream } from 'node:fs'
import type { Command } from 'commander'
import { concatBytes, fromUtf8, utf8 } from '../../base/bytes.ts'
import { accessLimits } from '../../model/access/rules.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { PolicyDecision } from '../../sdk/api/access-types.ts'
import { type CommonOptions, runWithStore, type Surroundings, warn, withCommon } from '../context.ts'
import { fileError } from '../data/local/files.ts'
import { examples, showName, table } from '../format.ts'
import { collect } from './users.ts'

/** Stops at the limit, because the input may be endless. */
export async function readDocument(file: string, { stdin }: Surroundings): Promise<string> {
  const { policyBytesMax: max } = accessLimits
  const source = file === '-' ? 'standard input' : quote(file)
  const pieces: Uint8Array[] = []
  let length = 0
  try {
    for await (const piece of file === '-' ? stdin : (createReadStream(file) as AsyncIterable<Uint8Array>)) {
      const bytes = typeof piece === 'string' ? utf8(piece) : piece
      pieces.push(bytes)
      length += bytes.length
      if (length > max) break
    }
  } catch (error) {
    throw fileError(error, `read ${source}`)
  }
  if (length > max) {
    throw new StoreError('INVALID_ARGUMENT', `the policy in ${source} is too large: use at most ${max} bytes`)
  }
  const text = fromUtf8(concatBytes(pieces))
  if (text === undefined) throw new StoreError('INVALID_ARGUMENT', `the policy in ${source} is not UTF-8 text`)
  return text
}

/** Indented JSON. Its control characters are escaped, so that it cannot manipulate the terminal. */
function showJson(text: string): string {
  const lines = JSON.stringify(JSON.parse(text.replace(/^\uFEFF/, '')), null, 2).split('\n')
  // One escape for each UTF-16 unit, so that the text remains the same JSON.
  const escape = (found: string): string =>
    found
      .split('')
      .map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
      .join('')
  return lines.map((line) => line.replace(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, escape)).join('\n')
}

function parseContext(pairs: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    pairs.map((pair) => {
      const at = pair.indexOf('=')
      if (at > 0) return [pair.slice(0, at), pair.slice(at + 1)]
      throw new StoreError(
        'USAGE',
        `--context ${quote(pair)} is not KEY=VALUE: write for example aws:SourceIp=10.0.0.1`,
      )
    }),
  )
}

const limitTexts = {
  'disabled-user': 'the user is disabled',
  'unusable-key': 'the key is disabled or expired, or its role has changed',
  'key-policy': "the key's policy does not allow it",
} as const

function showDecision(user: string, { allowed, policy, statement, group, limitedBy }: PolicyDecision): string {
  if (limitedBy !== undefined && statement === null) return `denied: ${limitTexts[limitedBy]}`
  if (policy === null || statement === null) return `denied: no policy or grant of ${user} allows it`
  // A policy's name has no space.
  const source = policy.includes(' ') ? showName(policy) : `policy ${policy}`
  return `${allowed ? 'allowed' : 'denied'} by ${source}${group === undefined ? '' : ` of group ${group}`}:\n${showJson(statement)}`
}

function addStoring(policy: Command, surroundings: Surroundings): void {
  withCommon(policy.command('put <name> <file>'))
    .description('create or replace a policy from a JSON file, or from standard input with "-"')
    .action(async (name: string, file: string, flags: CommonOptions) => {
      const document = await readDocument(file, surroundings)
      await runWithStore(surroundings, flags, async (run) => {
        const warnings: string[] = []
        await run.store.access.policies.put(name, document, { ...run.limits, onWarning: (line) => warnings.push(line) })
        for (const line of warnings) warn(surroundings, line)
        run.result({ name, stored: true, ...(warnings.length > 0 && { warnings }) }, `stored policy ${name}`)
      })
    })
  withCommon(policy.command('get <name>'))
    .description('print the JSON document of a policy')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        run.print(showJson(await run.store.access.policies.get(name, run.limits)))
      }),
    )
  withCommon(policy.command('ls'))
    .description('list the policies, including the built-in ones')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const policies = await run.store.access.policies.list(run.limits)
        const rows = policies.map(({ name, builtIn }) => [name, builtIn ? 'built in' : 'custom'])
        run.result(policies, table(['POLICY', 'KIND'], rows))
      }),
    )
  withCommon(policy.command('rm <name>'))
    .description('remove a policy that is attached to no user or group')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.access.policies.remove(name, run.limits)
        run.result({ name, removed: true }, `removed policy ${name}`)
      }),
    )
}

export function addPolicyCommands(program: Command, surroundings: Surroundings): void {
  const policy = program.command('policy').description('store, attach and check IAM policies')
  addStoring(policy, surroundings)
  for (const verb of ['attach', 'detach'] as const) {
    const to = verb === 'attach' ? 'to' : 'from'
    withCommon(policy.command(`${verb} <policy> <user>`))
      .description(`${verb} a policy ${to} a user`)
      .addHelpText('after', examples(`holdfast policy ${verb} readonly alice`))
      .action((name: string, user: string, flags: CommonOptions) =>
        runWithStore(surroundings, flags, async (run) => {
          await run.store.access.policies[verb](name, user, run.limits)
          run.result({ policy: name, user, attached: verb === 'attach' }, `${verb}ed policy ${name} ${to} user ${user}`)
        }),
      )
  }
  withCommon(policy.command('check'))
    .description('show whether a user may make a request, and the statement that decides it')
    .argument('<user>', 'name of the user')
    .argument('<action>', 'for example s3:GetObject or holdfast:Monitor')
    .argument('[resource]', 'BUCKET/KEY, BUCKET[/PREFIX] or an ARN; none for an action on the cluster', '*')
    .option('--key <id>', 'also apply the policy and the state of this key of the user')
    .option('--context <key=value>', 'value of a condition key; may be repeated', collect)
    .addHelpText(
      'after',
      examples(
        'holdfast policy check alice s3:GetObject photos/cat.jpg',
        'holdfast policy check alice s3:ListBucket photos/2030/ --context aws:SourceIp=10.0.0.1',
      ),
    )
    .action(
      (user: string, action: string, resource: string, flags: CommonOptions & { context?: string[]; key?: string }) =>
        runWithStore(surroundings, flags, async (run) => {
          const context = parseContext(flags.context ?? [])
          const decision = await run.store.access.policies.check(user, action, resource, {
            ...run.limits,
            context,
            accessKeyId: flags.key,
          })
          run.result(decision, showDecision(user, decision))
        }),
    )
}
