import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2023, globals: globals["shared-node-browser"] },
    rules: {
      "no-empty": ["error", { allowEmptyCatch: true }],
      "no-unused-vars": ["error", { varsIgnorePattern: "^_" }],
      eqeqeq: "error",
      "one-var": ["error", "never"],
    },
  },
  // Only Node.js runs these files. tsconfig.portable.json says why the rest of the package has an older target.
  {
    files: ["testing.js", "src/testing/*.js", "tests/*.js", "**/*.test.js", "**/*.mjs"],
    languageOptions: { ecmaVersion: 2026 },
  },
  { files: ["tests/*.js", "*.test.js", "**/*.mjs"], languageOptions: { globals: globals.node } },
];
