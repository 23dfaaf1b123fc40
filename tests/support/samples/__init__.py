"""Sample values and commands for the data types in server/types/, one module each. A module has:

TYPE         what the command TYPE replies
KEY          the name of its keys in templates, without the "$"
TEMPLATES    one for each write command, in the notation of chaos/commands.py
small(key)   commands that create a small value
large(key)   commands that create a value of at least 300 KB
"""

import importlib
import pkgutil

SAMPLES = [importlib.import_module(f"{__name__}.{module.name}") for module in pkgutil.iter_modules(__path__)]
