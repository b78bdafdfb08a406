// The swarm's own group, which the application can neither see nor name.

/** The group of the stored workers that have background work. Like any members, they never sleep, and wake after a restart. */
export const RESIDENTS = '@swarm.residents';

/** Returns the groups that the application may see. */
export function visibleGroups(groups: readonly string[]): readonly string[] {
  return groups.includes(RESIDENTS) ? groups.filter((group) => group !== RESIDENTS) : groups;
}
