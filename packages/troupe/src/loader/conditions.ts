export function conditions(): string[] {
  const flags = `${process.execArgv.join(' ')} ${process.env['NODE_OPTIONS'] ?? ''}`
  const given = flags.matchAll(/(?:^| )(?:--conditions[= ]|-C )(\S+)/g)
  return ['module-sync', 'node-addons', ...Array.from(given, ([, name]) => name as string)]
}
