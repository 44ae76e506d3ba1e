/** `holdfast migrate users`: imports the users of a MinIO server. */

import type { Command } from 'commander'
import { readMinioArchive } from '../../config/minio/archive.ts'
import type { ImportedName, ImportUsersOptions, ImportUsersResult } from '../../sdk/import-users/types.ts'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, showName } from '../format.ts'

type Flags = CommonOptions & Pick<ImportUsersOptions, 'dryRun' | 'owner' | 'allowShortSecrets'>

function resultText({ dryRun, names }: ImportUsersResult): string {
  const verbs = {
    created: dryRun ? 'would create' : 'created',
    present: 'found',
    skipped: dryRun ? 'would skip' : 'skipped',
  }
  const update = dryRun ? 'would update' : 'updated'
  const updates = names.filter((one) => one.updated === true).length
  const linesOf = ({ kind, name, outcome, updated, renamedTo, notes }: ImportedName): string[] => [
    `${updated === true ? update : verbs[outcome]} ${kind} ${name}${renamedTo === undefined ? '' : ` as ${renamedTo}`}`,
    ...notes.map((note) => `  ${note}`),
  ]
  const totals = Object.entries(verbs).map(
    ([outcome, verb]) => `${verb} ${names.filter((one) => one.outcome === outcome && one.updated !== true).length}`,
  )
  if (updates > 0) totals.push(`${update} ${updates}`)
  return [...names.flatMap(linesOf).map(showName), `${dryRun ? 'dry run: ' : ''}${totals.join(', ')}`].join('\n')
}

export function addMigrateUsersCommand(group: Command, surroundings: Surroundings): void {
  withCommon(group.command('users <archive>'))
    .description('import users, groups, keys and policies from the archive of "mc admin cluster iam export"')
    .option('--dry-run', 'show what would be created and dropped, but change nothing')
    .option('--owner <user>', "the user who gets the service accounts of MinIO's root user")
    .option('--allow-short-secrets', 'also import secrets of 8 to 15 characters, which are easier to guess')
    .addHelpText(
      'after',
      examples(
        'holdfast migrate users old-iam-info.zip --dry-run',
        'holdfast migrate users old-iam-info.zip --owner admin',
      ),
    )
    .action(async (path: string, flags: Flags) => {
      const archive = readMinioArchive(path)
      const { dryRun, owner, allowShortSecrets } = flags
      await runWithStore(surroundings, flags, async (run) => {
        const result = await run.store.importUsers(archive, { ...run.limits, dryRun, owner, allowShortSecrets })
        run.result(result, resultText(result))
      })
    })
}
