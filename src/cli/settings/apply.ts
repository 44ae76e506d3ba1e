/** `holdfast apply`: makes the cluster match a file. */

import type { Command } from 'commander'
import { parseApplyFile, readApplyFile } from '../../config/apply/file.ts'
import type { AppliedChange, ApplyResult } from '../../sdk/apply/types.ts'
import { type CommonOptions, environmentOf, runWithStore, type Surroundings, warn, withCommon } from '../context.ts'
import { inputName, readText } from '../data/local/text.ts'
import { examples, plural, showName } from '../format.ts'
import { shorteningHelp } from '../undo/period.ts'

function showValue(value: unknown): string {
  return value === null ? 'none' : typeof value === 'string' ? value : JSON.stringify(value)
}

function changeLines({ action, kind, name, fields }: AppliedChange): string[] {
  const details = fields.flatMap((field) => {
    const [before, after] = [showValue(field.before), showValue(field.after)]
    if (action === 'create') return [`  ${field.name}: ${after}`]
    return before.length + after.length <= 80
      ? [`  ${field.name}: ${before} -> ${after}`]
      : [`  ${field.name}:`, `    - ${before}`, `    + ${after}`]
  })
  return [`${action} ${kind} ${name}`.trim(), ...details]
}

function resultText({ dryRun, changes }: ApplyResult): string {
  if (changes.length === 0) return 'no changes: the cluster matches the file'
  const count = plural(changes.length, 'change')
  return [
    ...changes.flatMap(changeLines).map(showName),
    dryRun ? `dry run: would apply ${count}` : `applied ${count}`,
  ].join('\n')
}

export function addApplyCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('apply <file>'))
    .description('make buckets, users, alerts, the address, archives and undo match a YAML file (- for stdin)')
    .option('--dry-run', 'check the file and show the changes, but make none')
    .option('--yes', shorteningHelp)
    .option('--force', 'accept an IP address that seems to be in use')
    .addHelpText('after', examples('holdfast apply team.yaml --dry-run', 'holdfast help apply'))
    .action(
      async (path: string, flags: CommonOptions & Readonly<Partial<Record<'dryRun' | 'yes' | 'force', boolean>>>) => {
        const environment = environmentOf(surroundings)
        const file =
          path === '-'
            ? parseApplyFile(await readText(surroundings, path), { name: inputName(path), environment })
            : readApplyFile(path, { environment })
        await runWithStore(surroundings, flags, async (run) => {
          const { dryRun, yes: confirm, force } = flags
          const result = await run.store.apply(file, { ...run.limits, dryRun, confirm, force })
          run.result(result, resultText(result))
          for (const warning of result.warnings) warn(surroundings, showName(warning))
        })
      },
    )
}
