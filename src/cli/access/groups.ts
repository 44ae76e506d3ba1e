/** `group`: gives policies and grants to many users at once. */

import type { Command } from 'commander'
import type { GroupEntry } from '../../sdk/access/identity-types.ts'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, table } from '../format.ts'
import { collect, grant, showRights } from './users.ts'

/** Each command with its field of the change, its description and its result. */
const changes = [
  ['add-user <group> <user...>', 'addUsers', 'add users to a group', 'added', 'to'],
  ['rm-user <group> <user...>', 'removeUsers', 'remove users from a group', 'removed', 'from'],
  ['attach <group> <policy...>', 'attach', 'attach policies to a group', 'attached', 'to'],
  ['detach <group> <policy...>', 'detach', 'detach policies from a group', 'detached', 'from'],
] as const

function showGroups(groups: readonly GroupEntry[]): string {
  if (groups.length === 0) return 'no groups: "holdfast group add NAME" adds one'
  const rows = groups.map((group) => [group.name, String(group.memberCount), ...showRights(group)])
  return table(['GROUP', 'MEMBERS', 'POLICIES', 'GRANTS'], rows, ['MEMBERS'])
}

function addChanges(group: Command, surroundings: Surroundings): void {
  for (const [usage, field, description, done, to] of changes) {
    withCommon(group.command(usage))
      .description(description)
      .action((name: string, names: string[], flags: CommonOptions) =>
        runWithStore(surroundings, flags, async (run) => {
          await run.store.access.groups.change(name, { [field]: names }, run.limits)
          run.result({ group: name, [done]: names }, `${done} ${names.join(', ')} ${to} group ${name}`)
        }),
      )
  }
  withCommon(group.command('grant <group> <level> <bucket[/prefix]>'))
    .description('give a group rights on a bucket or a prefix: read, write, lock, full or none')
    .addHelpText('after', examples('holdfast group grant dev write builds'))
    .action((name: string, level: string, place: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, (run) => grant(run, 'group', name, level, place)),
    )
}

export function addGroupCommands(program: Command, surroundings: Surroundings): void {
  const group = program.command('group').description('give policies and grants to groups of users')
  withCommon(group.command('add <name> [user...]'))
    .description('add a group, with its first members')
    .option('--policy <name>', 'attach this policy, for example readonly; may be repeated', collect)
    .addHelpText('after', examples('holdfast group add dev alice bob --policy readonly'))
    .action((name: string, users: string[], flags: CommonOptions & { readonly policy?: string[] }) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.access.groups.add(name, { ...run.limits, policies: flags.policy, users })
        run.result({ name, added: true }, `added group ${name}`)
      }),
    )
  withCommon(group.command('ls'))
    .description('list groups with their policies and grants')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const groups = await run.store.access.groups.list(run.limits)
        run.result(groups, showGroups(groups))
      }),
    )
  withCommon(group.command('show <name>'))
    .description('show the rights and the members of a group')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const found = await run.store.access.groups.get(name, run.limits)
        run.result(found, [showGroups([found]), '', ...found.members].join('\n').trimEnd())
      }),
    )
  withCommon(group.command('rm <name>'))
    .description('remove a group that has no members')
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.access.groups.remove(name, run.limits)
        run.result({ name, removed: true }, `removed group ${name}`)
      }),
    )
  addChanges(group, surroundings)
}
