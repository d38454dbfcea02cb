import js from "@eslint/js";
import globals from "globals";

export default [
  { ignores: ["**/libraries/**", "**/node_modules/**", "**/*.d.ts"] },
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2025, globals: globals.browser },
    rules: {
      "no-empty": ["error", { allowEmptyCatch: true }],
      "no-unused-vars": ["error", { argsIgnorePattern: "^_" }],
      "no-control-regex": "off",
      eqeqeq: "error",
      "one-var": ["error", "never"],
      "prefer-const": "error",
    },
  },
  { files: ["*.js"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
