/** `usage` and `user limit`. */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { UsageEntry, UserUsageEntry } from '../../sdk/usage/types.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, showBytes, table } from '../format.ts'

interface UsageFlags extends CommonOptions {
  readonly bucket?: string
  readonly user?: string
}

const columns = ['STORED', 'OBJECTS', 'REQUESTS', 'IN', 'OUT']
const userColumns = [...columns, 'LIMIT', 'THROTTLED']

function cellsOf({ name, bytes, objects, requests, receivedBytes, sentBytes }: UsageEntry): string[] {
  return [
    name ?? '(other)',
    showBytes(bytes),
    `${objects}`,
    `${requests}`,
    showBytes(receivedBytes),
    showBytes(sentBytes),
  ]
}

function userCellsOf(user: UserUsageEntry): string[] {
  return [...cellsOf(user), user.requestsPerSecond === null ? '-' : `${user.requestsPerSecond}/s`, `${user.throttled}`]
}

function isShown({ name, objects, bytes, requests, sentBytes }: UsageEntry): boolean {
  return name !== null || objects + bytes + requests + sentBytes > 0
}

async function showUsage(run: Run, { bucket, user }: UsageFlags): Promise<void> {
  const isAll = bucket === undefined && user === undefined
  const buckets = isAll || bucket !== undefined ? await run.store.usage.buckets({ ...run.limits, name: bucket }) : []
  const users = isAll || user !== undefined ? await run.store.usage.users({ ...run.limits, name: user }) : []
  const tableOf = (title: string, numbers: string[], rows: string[][]): string[] =>
    rows.length === 0 ? [] : [table([title, ...numbers], rows, numbers)]
  const tables = [
    ...tableOf('BUCKET', columns, buckets.filter(isShown).map(cellsOf)),
    ...tableOf('USER', userColumns, users.filter(isShown).map(userCellsOf)),
  ]
  run.result({ buckets, users }, tables.join('\n\n') || 'no buckets and no users')
}

function parseLimit(text: string): number | null {
  if (text === 'none') return null
  if (/^[1-9]\d*(\/s)?$/.test(text)) return Number.parseInt(text, 10)
  throw new StoreError('USAGE', `${quote(text)} is not a limit: give the requests a second, such as 200, or "none"`)
}

function showLimit(run: Run, user: string, requestsPerSecond: number | null): void {
  const text =
    requestsPerSecond === null
      ? `${user} has no request limit`
      : `${user} may send ${plural(requestsPerSecond, 'request')} a second to each gateway`
  run.result({ user, requestsPerSecond }, text)
}

/** Call it after the command `user` was added. */
export function addUsageCommands(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('usage'))
    .description('show stored bytes, requests and traffic by bucket and by user')
    .option('--bucket <name>', 'only this bucket')
    .option('--user <name>', 'only this user')
    .addHelpText('after', examples('holdfast usage', 'holdfast usage --user alice --json'))
    .action((flags: UsageFlags) => runWithStore(surroundings, flags, (run) => showUsage(run, flags)))
  const userCommand = program.commands.find((command) => command.name() === 'user') as Command
  withCommon(userCommand.command('limit'))
    .description("show or set a user's request limit at each S3 gateway")
    .argument('<name>', 'name of the user')
    .argument('[rate]', 'requests a second, or none')
    .addHelpText('after', examples('holdfast user limit alice 200', 'holdfast user limit alice none'))
    .action((name: string, rate: string | undefined, flags: CommonOptions) => {
      if (rate === undefined) {
        return runWithStore(surroundings, flags, async (run) => {
          const [user] = await run.store.usage.users({ ...run.limits, name })
          showLimit(run, name, user?.requestsPerSecond ?? null)
        })
      }
      return runWithStore(surroundings, flags, async (run) => {
        const limit = parseLimit(rate)
        await run.store.usage.setLimit(name, limit, run.limits)
        showLimit(run, name, limit)
      })
    })
}
