/** Join tokens, and the maintenance and removal of machines. A new token is in one response, and the console keeps no copy. */

import { joinAdvice, tokenOptionsOf } from '../../cli/access/tokens.ts'
import { maintenanceMaxMs } from '../../cli/admin/nodes.ts'
import { parseTime } from '../../cli/context.ts'
import { showRemoved } from '../../cli/admin/machines.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { JoinToken } from '../protocol.ts'
import type { Input } from '../routes/input.ts'
import type { Call } from '../routes/route.ts'

export async function createToken(store: Store, input: Input, limits: CallLimits): Promise<JoinToken> {
  const uses = input.optional('uses').trim()
  const options = tokenOptionsOf({ role: input.text('role'), ttl: input.text('ttl').trim(), ...(uses && { uses }) })
  const advice = await joinAdvice(store, limits)
  return { ...(await store.admin.tokens.create({ ...options, ...limits })), ...advice }
}

export const maintainMachine: Call = (store, input, _limits, { tasks }) => {
  const [name, force] = [input.text('machine'), input.flag('force')]
  const forMs = parseTime(input.text('for').trim(), 'the duration', maintenanceMaxMs)
  return tasks.start('machines', `Start the maintenance of ${name}`, ({ signal }) =>
    store.admin.machines.maintain(name, { signal, forMs, force }),
  )
}

export const activateMachine: Call = (store, input, _limits, { tasks }) => {
  const name = input.text('machine')
  return tasks.start('machines', `Activate ${name}`, ({ signal }) => store.admin.machines.activate(name, { signal }))
}

export const removeMachine: Call = (store, input, _limits, { tasks }) => {
  const [name, force] = [input.text('machine'), input.flag('force')]
  return tasks.start('machines', `Remove machine ${name}`, async ({ signal, print, showProgress }) => {
    const onWait = (waitsFor: string): void => showProgress(() => waitsFor)
    print(showRemoved(name, await store.admin.machines.remove(name, { signal, force, onWait })))
  })
}
