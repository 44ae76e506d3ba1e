/** `alert`: who hears of a failure. No flag takes a secret, so that it is in no shell history or process list. */

import type { Command } from 'commander'
import { type AlertFormat, alertLimits, type AlertTargetSettings, checkedTarget } from '../../model/alerts/targets.ts'
import { errorTable, StoreError } from '../../model/errors.ts'
import type { AlertList, AlertTest } from '../../sdk/alerts/types.ts'
import { collect } from '../access/users.ts'
import { type CommonOptions, ExitWith, parseTime, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { askSecret, readFlagFile } from '../flag-file.ts'
import { examples, showName, showTime, table } from '../format.ts'

interface AddFlags extends CommonOptions {
  readonly urlFile?: string
  readonly format?: AlertFormat
  readonly heartbeat?: string
  readonly mail?: readonly string[]
  readonly smtp?: string
  readonly secretFile?: string
  readonly from?: string
  readonly targetCa?: string
  readonly replace?: boolean
}

/** From the file of `flag`, or else from the terminal or stdin. */
async function secretOf(surroundings: Surroundings, what: string, flag: string, file = '-'): Promise<string> {
  if (file !== '-') return readFlagFile(flag, file).replace(/[\r\n]+$/, '')
  const entered = (await askSecret(surroundings, `Enter ${what} (not shown): `)).replace(/\r$/, '')
  if (entered !== '') return entered
  throw new StoreError('USAGE', `${what} is missing: enter it at the prompt, pipe it in, or give ${flag}`)
}

async function settingsOf(flags: AddFlags, surroundings: Surroundings): Promise<AlertTargetSettings> {
  const { urlFile, format, heartbeat, mail, smtp, secretFile, from, targetCa } = flags
  if ((mail === undefined) !== (smtp === undefined)) throw new StoreError('USAGE', 'give both --mail and --smtp')
  if (/^https?:\/\//.test(urlFile ?? ''))
    throw new StoreError('USAGE', '--url-file takes a file, because a URL may be a secret: leave it out for a prompt')
  const hasUrl = urlFile !== undefined || mail === undefined
  const hasPassword = secretFile !== undefined || smtp?.includes('@') === true
  return checkedTarget({
    url: hasUrl ? (await secretOf(surroundings, "the target's URL", '--url-file', urlFile)).trim() : undefined,
    format,
    heartbeatMs: heartbeat && parseTime(heartbeat, '--heartbeat'),
    mail: mail?.flatMap((list) => list.split(',')).map((address) => address.trim()),
    smtp,
    password: hasPassword ? await secretOf(surroundings, 'the mail password', '--secret-file', secretFile) : undefined,
    from,
    ca: targetCa && readFlagFile('--target-ca', targetCa),
  })
}

export function showTests(tests: readonly AlertTest[]): string {
  const outcomeOf = (error: string): string => (error === '' ? 'was accepted' : `failed: ${showName(error)}`)
  return tests
    .map(({ target, machine, error }) => `${target}: the test from machine ${machine} ${outcomeOf(error)}`)
    .join('\n')
}

function showAlerts({ targets, mutes }: AlertList): string {
  const rows = targets.map(({ name, kind, destination, state, deliveredMs }) => [
    name,
    kind,
    showName(destination),
    state,
    deliveredMs === null ? '-' : showTime(deliveredMs),
  ])
  return [
    rows.length === 0
      ? 'there is no alert target: see docs/operating/alerts.md'
      : table(['NAME', 'KIND', 'DESTINATION', 'STATE', 'LAST SENT (UTC)'], rows),
    ...targets.flatMap(({ name, error }) => (error === '' ? [] : `${name}: ${showName(error)}`)),
    ...mutes.map(({ code, untilMs }) => `${code} is muted until ${showTime(untilMs)} UTC`),
  ].join('\n')
}

function addAddCommand(alert: Command, surroundings: Surroundings): void {
  withCommon(alert.command('add <name>'))
    .description('send a test to a mail address, a URL or a heartbeat monitor, and save it')
    .option('--mail <address,...>', 'recipients of mail', collect)
    .option('--smtp <url>', 'mail server: smtps://USER@HOST[:PORT], or smtp:// for STARTTLS')
    .option('--secret-file <file>', 'password of the mail user (default: a prompt, or stdin)')
    .option('--from <address>', 'sender (default: the mail user, or the first recipient)')
    .option('--url-file <file>', 'file with the URL that receives a POST (default: a prompt, or stdin)')
    .option('--format <format>', 'json, slack or text (default: json)')
    .option('--heartbeat <time>', 'send no messages, but call the URL this often while nothing is critical')
    .option('--target-ca <file>', "CA of the receiver's or mail server's certificate (default: the public CAs)")
    .option('--replace', 'replace a target that has this name')
    .addHelpText(
      'after',
      examples(
        'holdfast alert add ops --mail ops@example.com --smtp smtps://holdfast@mail.example.com',
        'holdfast alert add chat --format slack',
        'holdfast alert add pulse --url-file pulse.url --heartbeat 1m',
      ),
    )
    .action(async (name: string, flags: AddFlags) => {
      const settings = await settingsOf(flags, surroundings)
      return runWithStore(surroundings, flags, async (run) => {
        const tests = await run.store.admin.alerts.add(name, settings, { ...run.limits, replace: flags.replace })
        run.result({ name, tests }, `${showTests(tests)}\nsaved alert target ${name}: check that the test has arrived`)
      })
    })
}

export function addAlertCommands(program: Command, surroundings: Surroundings): void {
  const alert = program.command('alert').description('tell people of failures by mail, chat or a heartbeat')
  addAddCommand(alert, surroundings)
  withCommon(alert.command('ls'))
    .description('list the alert targets and the muted health codes')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const list = await run.store.admin.alerts.list(run.limits)
        run.result(list, showAlerts(list))
      }),
    )
  withCommon(alert.command('test [name]'))
    .description('make every server send a test to one target, or to all')
    .action((name: string | undefined, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const tests = await run.store.admin.alerts.test(name, run.limits)
        run.result(tests, showTests(tests))
        if (tests.some(({ error }) => error !== '')) throw new ExitWith(errorTable.CONDITION_FAILED.exit)
      }),
    )
  withCommon(alert.command('rm <name>'))
    .description('remove an alert target')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.admin.alerts.remove(name, run.limits)
        run.result({ name }, `removed alert target ${name}`)
      }),
    )
  const mute = (code: string, forMs: number, outcome: string, flags: CommonOptions): Promise<void> =>
    runWithStore(surroundings, flags, async (run) => {
      await run.store.admin.alerts.mute(code, forMs, run.limits)
      run.result({ code, forMs }, `${code} ${outcome}`)
    })
  withCommon(alert.command('mute <code>'))
    .description('send no message about a health code for some time')
    .option('--for <time>', 'how long, at most 365d', '8h')
    .action((code: string, flags: CommonOptions & { readonly for: string }) =>
      mute(
        code.toUpperCase(),
        parseTime(flags.for, '--for', alertLimits.muteMsMax),
        `is muted for ${flags.for}`,
        flags,
      ),
    )
  withCommon(alert.command('unmute <code>'))
    .description('end the mute of a health code')
    .action((code: string, flags: CommonOptions) => mute(code.toUpperCase(), 0, 'is not muted', flags))
  withCommon(alert.command('resume'))
    .description('activate the targets that a restore on other machines has suspended')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.admin.alerts.resume(run.limits)
        const list = await run.store.admin.alerts.list(run.limits)
        run.result(list, showAlerts(list))
      }),
    )
}
