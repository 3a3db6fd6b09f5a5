// The types of portable.mjs.
export const hasProcessGroups: boolean;
export const NPM: readonly string[];
export function killGroup(pid: number): void;
